/** The transaction gas limit that every chain allows (EIP-7825). */
export const TRANSACTION_GAS_MAX = 1n << 24n;
/**
 * Extra gas for scheduling calls and settling fees, which estimates can omit because they run at a gas price of zero.
 */
const GAS_MARGIN = 300_000n;

/** Returns a gas limit for an estimate, with a margin for state changes before the transaction is executed. */
export function withMargin(estimate: bigint): bigint {
  const gas = estimate + estimate / 4n + GAS_MARGIN;
  return gas < TRANSACTION_GAS_MAX ? gas : TRANSACTION_GAS_MAX;
}
