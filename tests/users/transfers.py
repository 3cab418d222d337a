"""The parts that send transfers. All are signed and encoded in advance, which leaves the cores to the validators."""
import statistics
import time
from concurrent.futures import ThreadPoolExecutor

from network import AFTERMATH_SECONDS, Account, chunks, encode_calls, peak_mib, percentile, sleep_until, stopwatch
from signing import InsecureSigner

TRANSFER_GAS = 21_000
# The pause of a client before each request for its receipt.
POLL_SECONDS = 0.1
# The number of transfers per second that is just enough to put some in every block.
TRICKLE = 10
# The time under load before a measurement, in which the validators finish connecting to each other.
WARM_UP_SECONDS = 5
FLOOD_SENDERS, FLOOD_CONNECTIONS, FLOOD_BATCH = 400, 4, 50


class Transfers:
    """A network with senders, each of which sends one wei at a time to a recipient of its own."""

    def __init__(self, start, validators, senders, each):
        signer = InsecureSigner("secp256k1")
        accounts = [Account(*signer.next_account()) for _ in range(senders)]
        self.recipients = [signer.next_account()[0] for _ in accounts]
        self.signed = [[signer.transaction(account.secret, nonce, to, b"", 1, TRANSFER_GAS) for nonce in range(each)]
                       for account, to in zip(accounts, self.recipients)]
        self.each = each
        self.network = start(validators, accounts)
        self.await_block()

    def send_evenly(self, pool, began, await_receipts):
        """Lets each sender send one transfer per second to its member's node, and returns a future of its delays."""
        def send(sender, calls):
            delays = []
            with self.network.connect(sender % len(self.network.nodes)) as connection:
                for second, call in enumerate(calls):
                    # A delay counts from this time, so that a stall cannot hide itself by holding up the senders.
                    due = began + second + sender / len(self.signed)
                    sleep_until(due)
                    query = encode_calls("eth_getTransactionReceipt", [connection.results(call)])
                    while await_receipts:
                        time.sleep(POLL_SECONDS)
                        if connection.results(query) != [None]:
                            break
                    delays.append(time.time() - due)
            return delays
        return [pool.submit(send, sender, [encode_calls("eth_sendRawTransaction", [[it]]) for it in own])
                for sender, own in enumerate(self.signed)]

    def await_block(self):
        """Waits until every node has the first node's latest block."""
        network, head = self.network, self.network.head()
        network.until("the other nodes", lambda: all(network.head(it) >= head for it in range(len(network.nodes))))

    def await_balances(self):
        """Waits until every recipient has all of its wei on the last node."""
        network, queries = self.network, [[it, "latest"] for it in self.recipients]
        network.until("the transfers", lambda: set(network.batch("eth_getBalance", queries, len(network.nodes) - 1))
                      == {hex(self.each)})


def blocks(start, validators, seconds=20):
    transfers = Transfers(start, validators, TRICKLE, WARM_UP_SECONDS + seconds)
    network, began = transfers.network, time.time()
    with ThreadPoolExecutor(TRICKLE) as pool:
        senders = transfers.send_evenly(pool, began, await_receipts=False)
        sleep_until(began + WARM_UP_SECONDS)
        first, spent = network.head(), stopwatch(network.nodes)
        time.sleep(seconds)
        count, cpu = network.head() - first, statistics.mean(spent())
    for sender in senders:
        sender.result()

    assert count, f"{validators} validators have decided no block in {seconds} s"
    yield f"{validators} validators, {TRICKLE} transfers/s: ms of a validator per block", 1_000 * cpu / count
    yield "the same: blocks per second", count / seconds
    yield "the same: peak MiB of a validator", max(map(peak_mib, network.nodes))
    transfers.await_balances()


def singly(start, rate=100, seconds=20):
    transfers = Transfers(start, 4, rate, seconds)
    began = time.time() + WARM_UP_SECONDS
    with ThreadPoolExecutor(rate) as pool:
        senders = transfers.send_evenly(pool, began, await_receipts=True)
        sleep_until(began)
        spent = stopwatch(transfers.network.nodes)
        delays = [delay for sender in senders for delay in sender.result()]

    yield f"{rate} single transfers/s: µs of a validator per transfer", 1e6 * statistics.mean(spent()) / len(delays)
    yield "the same: median ms until the receipt", 1_000 * statistics.median(delays)
    yield "the same: 99th percentile", 1_000 * percentile(delays, 99)
    transfers.await_balances()


def flood(start, transfers=50_000):
    load = Transfers(start, 4, FLOOD_SENDERS, max(1, transfers // FLOOD_SENDERS))
    network, count = load.network, FLOOD_SENDERS * load.each
    # A sender keeps to one connection, so that its nonces arrive in order.
    shares = [[[it] for turn in zip(*load.signed[index::FLOOD_CONNECTIONS]) for it in turn]
              for index in range(FLOOD_CONNECTIONS)]
    shares = [[encode_calls("eth_sendRawTransaction", batch) for batch in chunks(it, FLOOD_BATCH)] for it in shares]
    time.sleep(WARM_UP_SECONDS)
    head, included = network.head(), 0

    def submit(batches):
        with network.connect(0) as connection:
            for batch in batches:
                connection.results(batch)

    def is_included():
        nonlocal head, included
        for head in range(head + 1, network.head() + 1):
            included += int(network.rpc("eth_getBlockTransactionCountByNumber", hex(head)), 16)
        return included >= count

    began, spent = time.time(), stopwatch(network.nodes)
    with ThreadPoolExecutor(FLOOD_CONNECTIONS) as pool:
        list(pool.map(submit, shares))
    network.until("the last transfer", is_included, 0)
    yield "flood on four validators: transfers per second", count / (time.time() - began)
    load.await_block()
    time.sleep(AFTERMATH_SECONDS)
    yield "the same: µs of a validator per transfer", 1e6 * statistics.mean(spent()) / count
    load.await_balances()
