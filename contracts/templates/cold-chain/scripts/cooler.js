// Plays a cold room's controller on Modbus TCP. Its first holding register is the temperature in tenths of a degree Celsius.
import { createServer } from 'node:net';
import modbus from 'jsmodbus';

const PORT = Number(process.argv[2] ?? 5020);
const [socket, holding] = [createServer(), Buffer.alloc(2)];
const measure = () => holding.writeInt16BE(Math.round(30 + 8 * Math.sin(Date.now() / 60_000)));

measure();
setInterval(measure, 1_000);
new modbus.server.TCP(socket, { holding });
socket.listen(PORT, '127.0.0.1', () => console.log(`The cooler is listening on port ${PORT}. Stop it with Ctrl-C.`));
