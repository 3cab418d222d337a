import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { constants, open } from 'node:fs/promises';
/** With this flag `open` of macOS takes the lock of flock(2). Node.js has no name for it. */
const O_EXLOCK = 0x20;
/**
 * Takes the kernel's lock (flock(2)) of `path`.lock until the answer is closed. It ends with its process, however that ends, so it is
 * never stale. The file stays: if it were removed, two could lock two files of one name.
 */
export async function lock(path) {
    const inUse = new Error(`${path} is in use`);
    if (process.platform === 'darwin') {
        return open(`${path}.lock`, constants.O_RDWR | constants.O_CREAT | constants.O_NONBLOCK | O_EXLOCK).catch((error) => {
            throw error.code === 'EAGAIN' ? inUse : error;
        });
    }
    const file = await open(`${path}.lock`, 'a');
    try {
        // Node.js has no flock, and an addon would need a build for each kind of device. The lock belongs to the open file, which the
        // program shares with this process: it holds after the program has ended.
        const [status] = await once(spawn('flock', ['-xn', '3'], { stdio: ['ignore', 'ignore', 'ignore', file.fd] }), 'exit').catch((cause) => {
            throw new Error(`${path} cannot be locked without the program flock, of util-linux or BusyBox`, { cause });
        });
        if (status !== 0)
            throw status === 1 ? inUse : new Error(`${path} cannot be locked: flock ended with ${status}`);
        return file;
    }
    catch (error) {
        await file.close();
        throw error;
    }
}
