export declare const errorMessages: Record<string, {
    message: string;
    members: Record<string, string[]>;
}>;
