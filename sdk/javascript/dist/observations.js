import { hexToBigInt, hexToString } from 'viem';
/** The members of `ISemantics.ValueKind`, in order. */
export const kinds = ['number', 'text', 'bool', 'bytes', 'position'];
/** The members of `ISemantics.TimeSource`, in order. */
export const timeSources = ['payload', 'message', 'fallback'];
export function valueOf(kind, number, exponent, data) {
    if (kind === 'number')
        return Number(`${number}e${exponent}`);
    if (kind === 'bool')
        return number !== 0n;
    if (kind === 'text')
        return hexToString(data);
    if (kind === 'bytes')
        return data;
    return { latitude: Number(number >> 128n) / 1e7, longitude: Number(BigInt.asIntN(128, number)) / 1e7 };
}
export function fromHistory({ blockNumber, transactionHash, source, trustLevel, possibleDuplicate, observation }) {
    const number = hexToBigInt(observation.number, { signed: true });
    return {
        subject: observation.subject,
        property: observation.iri ?? observation.property,
        value: valueOf(observation.kind, number, observation.exponent, observation.data),
        unit: observation.unit,
        exact: { number, exponent: observation.exponent },
        time: new Date(Number(observation.timeMs)),
        timeSource: observation.timeSource,
        source,
        possibleDuplicate,
        blockNumber: BigInt(blockNumber),
        transactionHash,
        ...(trustLevel && { trustLevel }),
    };
}
