import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { constants, open } from 'node:fs/promises';
/** The macOS flag that makes `open` take a flock(2) lock. Node.js has no constant for it. */
const O_EXLOCK = 0x20;
/**
 * Takes an exclusive flock(2) lock on `path`.lock until the returned handle is closed. The kernel releases the lock
 * when the process exits, so it is never stale. The file is never removed, because two processes could then lock
 * different files with the same name.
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
        // Node.js has no flock, and a native addon would need a build for each platform. The lock belongs to the open file
        // description, which the child shares with this process, so it outlives the child.
        const [status] = await once(spawn('flock', ['-xn', '3'], { stdio: ['ignore', 'ignore', 'ignore', file.fd] }), 'exit').catch((cause) => {
            throw new Error(`cannot lock ${path}: install the flock program from util-linux or BusyBox`, { cause });
        });
        if (status !== 0)
            throw status === 1 ? inUse : new Error(`cannot lock ${path}: flock exited with status ${status}`);
        return file;
    }
    catch (error) {
        await file.close();
        throw error;
    }
}
