/**
 * An append-only file of JSON records. A record is durable once `append` resolves.
 *
 *     {"a":"record"}\n
 *     {"another":"record"}\n
 *     {"a partial record after a pow          truncated when the file is next opened
 */
export declare class Journal {
    #private;
    private constructor();
    /** Opens or creates the file, and returns the journal with its records. Throws if the file is already open. */
    static open(name: string): Promise<[Journal, unknown[]]>;
    append(record: unknown): Promise<void>;
    /** Atomically replaces the file's contents. `records` is called after all earlier writes have finished. */
    replace(records: () => unknown[]): Promise<void>;
    close(): Promise<void>;
}
