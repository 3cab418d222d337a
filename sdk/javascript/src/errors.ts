/** Turns the revert data of a precompile into an English message. */
import { decodeErrorResult, type Abi, type Hex } from 'viem';
import { formatError } from './error-format.js';
import { agreementsAbi, contractDatabaseAbi, governanceAbi, privateStreamsAbi, semanticsAbi, settlementAbi, thingsAbi } from './interfaces.js';

/**
 * Returns the name and message of the precompile error in `data`, or `undefined` if it is not one. `data` can be revert data, the
 * `reason` of a `ValueRejected` event, or the `output` of a `CallbackFailed` or `ActionFailed` event.
 *
 * The errors that viem throws for a reverted call already contain the node's message in `details`.
 */
export function explainRevert(data: Hex): string | undefined {
  const abi: Abi = [...thingsAbi, ...privateStreamsAbi, ...settlementAbi, ...agreementsAbi, ...contractDatabaseAbi, ...semanticsAbi, ...governanceAbi];
  try {
    return formatError(decodeErrorResult({ abi, data }));
  } catch {
    return undefined;
  }
}
