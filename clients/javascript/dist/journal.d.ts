/**
 * Records in a file, each of which is there for good when `append` returns.
 *
 *     {"a record":"of JSON"}\n
 *     {"another":"one"}\n
 *     {"what was being written when pow          cut off at the next start
 */
export declare class Journal {
    #private;
    private constructor();
    /** Opens the file, or makes it. Answers its records, too. Throws while it is open elsewhere. */
    static open(name: string): Promise<[Journal, unknown[]]>;
    append(record: unknown): Promise<void>;
    /** Puts these records in the place of all that have been appended when its turn comes. */
    replace(records: () => unknown[]): Promise<void>;
    close(): Promise<void>;
}
