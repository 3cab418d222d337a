import { open, realpath, rename } from 'node:fs/promises';
import { dirname } from 'node:path';
import { lock } from './lock.js';
/**
 * Records in a file, each of which is there for good when `append` returns.
 *
 *     {"a record":"of JSON"}\n
 *     {"another":"one"}\n
 *     {"what was being written when pow          cut off at the next start
 */
export class Journal {
    #path;
    #lock;
    #file;
    /** One after the other; after a failed write nothing is written any more. */
    #last = Promise.resolve();
    constructor(path, held, file) {
        [this.#path, this.#lock, this.#file] = [path, held, file];
    }
    /** Opens the file, or makes it. Answers its records, too. Throws while it is open elsewhere. */
    static async open(name) {
        // One lock, by whichever symbolic link it is reached.
        await (await open(name, 'a')).close();
        const path = await realpath(name);
        const held = await lock(path);
        let file;
        try {
            // Only now: until here another one may have put a new file in its place.
            file = await open(path, 'a+');
            // Its name, too, outlives a power loss.
            await syncFolder(path);
            return [new Journal(path, held, file), await recover(path, file)];
        }
        catch (error) {
            await file?.close();
            await held.close();
            throw error;
        }
    }
    append(record) {
        return this.#then(async () => {
            await this.#file.appendFile(`${JSON.stringify(record)}\n`);
            await this.#file.datasync();
        });
    }
    /** Puts these records in the place of all that have been appended when its turn comes. */
    replace(records) {
        return this.#then(async () => {
            const text = records().map((record) => `${JSON.stringify(record)}\n`);
            const next = await open(`${this.#path}.new`, 'w+');
            await next.writeFile(text.join(''));
            await next.sync();
            await rename(`${this.#path}.new`, this.#path);
            await syncFolder(this.#path);
            await this.#file.close();
            this.#file = next;
        });
    }
    async close() {
        const last = this.#last.catch(() => { });
        // Without the lock nothing may be written.
        this.#last = last.then(() => Promise.reject(new Error(`${this.#path} is closed`)));
        await this.#last.catch(() => { });
        await this.#file.close().finally(() => this.#lock.close());
    }
    #then(write) {
        this.#last = this.#last.then(write);
        return this.#last;
    }
}
/** Reads the records, and cuts off half a one at the end. */
async function recover(path, file) {
    const text = await file.readFile();
    const records = [];
    let length = 0;
    while (length < text.length) {
        const end = text.indexOf(0x0a, length);
        const record = end < 0 ? undefined : parse(text.toString('utf8', length, end));
        if (record === undefined) {
            if (end < 0 || end + 1 === text.length)
                break;
            throw new Error(`${path} is damaged at byte ${length}`);
        }
        records.push(record);
        length = end + 1;
    }
    if (length < text.length) {
        await file.truncate(length);
        await file.sync();
    }
    return records;
}
function parse(text) {
    try {
        return JSON.parse(text);
    }
    catch {
        return undefined;
    }
}
async function syncFolder(path) {
    const folder = await open(dirname(path), 'r');
    await folder.sync();
    await folder.close();
}
