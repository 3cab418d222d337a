import { type FileHandle } from 'node:fs/promises';
/**
 * Takes the kernel's lock (flock(2)) of `path`.lock until the answer is closed. It ends with its process, however that ends, so it is
 * never stale. The file stays: if it were removed, two could lock two files of one name.
 */
export declare function lock(path: string): Promise<FileHandle>;
