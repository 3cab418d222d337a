/** Turns the revert data of a precompile into an English message. */
import { type Hex } from 'viem';
/**
 * Returns the name and message of the precompile error in `data`, or `undefined` if it is not one. `data` can be revert data, the
 * `reason` of a `ValueRejected` event, or the `output` of a `CallbackFailed` or `ActionFailed` event.
 *
 * The errors that viem throws for a reverted call already contain the node's message in `details`.
 */
export declare function explainRevert(data: Hex): string | undefined;
