import { type FileHandle } from 'node:fs/promises';
/**
 * Takes an exclusive flock(2) lock on `path`.lock until the returned handle is closed. The kernel releases the lock
 * when the process exits, so it is never stale. The file is never removed, because two processes could then lock
 * different files with the same name.
 */
export declare function lock(path: string): Promise<FileHandle>;
