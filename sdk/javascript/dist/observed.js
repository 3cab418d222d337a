/** Decodes `Observed` logs. */
import { decodeEventLog, hexToString, toEventSelector, getAbiItem } from 'viem';
import { semanticsAbi } from './interfaces.js';
import { kinds, timeSources, valueOf } from './observations.js';
/** The address of the Semantics precompile, which emits `Observed`. */
export const SEMANTICS_ADDRESS = '0x0000000000000000000000000000000000007103';
/** The first topic of `Observed`. The other three are the source, the subject and the mapping ID. */
export const OBSERVED_TOPIC = toEventSelector(getAbiItem({ abi: semanticsAbi, name: 'Observed' }));
/** The members of `ISemantics.TrustLevel`, in order. */
const trustLevels = [undefined, 'gateway', 'quorum', 'device'];
/**
 * Returns the observations in a log, or an empty list unless it is an `Observed` log of the Semantics precompile. Each
 * `property` is the keccak256 hash of its IRI. No request is made, so the observations of a verified log are verified.
 */
export function observationsOfLog({ address, topics, data, blockNumber, transactionHash }) {
    if (address !== SEMANTICS_ADDRESS || topics[0] !== OBSERVED_TOPIC)
        return [];
    const { args } = decodeEventLog({ abi: semanticsAbi, eventName: 'Observed', topics: topics, data });
    const trustLevel = trustLevels[args.trustLevel];
    return args.values.map(({ property, kind: index, number: word, exponent, unit }) => {
        const kind = kinds[index] ?? 'bytes';
        const [number, content] = kind === 'text' || kind === 'bytes' ? [0n, args.data[Number(word)] ?? '0x'] : [word, '0x'];
        return {
            subject: args.subject,
            property,
            value: valueOf(kind, number, exponent, content),
            unit: hexToString(unit, { size: 32 }).replace(/\0/g, ''),
            exact: { number, exponent },
            time: new Date(Number(args.timeMs)),
            timeSource: timeSources[args.timeSource] ?? 'fallback',
            source: args.source,
            possibleDuplicate: args.possibleDuplicate,
            ...(blockNumber != null && { blockNumber }),
            ...(transactionHash && { transactionHash }),
            ...(trustLevel && { trustLevel }),
        };
    });
}
