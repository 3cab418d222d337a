/** The choice of the user's account, and of the other accounts in an offer. */
import { useAction } from "../components/action";
import { type Member, members } from "../directory";
import { shorten } from "../format";
import { useLive, useQuery } from "../live";
import type { Hex } from "../types";
import { choose, connectWallet, useUser } from "../wallet";
import { sdk } from "./client";

const REFRESH_MS = 10_000;

const isOf = (member: Member, account?: Hex) => member.accounts.some((other) => other.toLowerCase() === account);

/** Returns the members. On a devnet, where each node signs for one of them, `host` is that of this node. */
function useMembers(): { all: Member[]; host?: Member } {
  const { value: all = [] } = useQuery("members", members, REFRESH_MS);
  const { accounts } = useUser();
  return { all, host: useLive().status?.cluster ? all.find((member) => isOf(member, accounts[0])) : undefined };
}

/** Returns the account for which the user acts: the admin who has given the user rights, or else the user's own. */
export function useCompany(): Hex | undefined {
  const { user } = useUser();
  const { value } = useQuery(`company of ${user?.account}`, async () => user && (await sdk(user).getMandates()).company.address, REFRESH_MS);
  return value?.toLowerCase() as Hex | undefined;
}

type Labeled = [account: string, label: string];

/** Returns the accounts that an offer can name, with their labels. A company's agreements are those of its admin. */
export function useKnownAccounts(): { companies: Labeled[]; others: Labeled[] } {
  const { all, host } = useMembers();
  const current = all.filter(({ expelled }) => !expelled);
  const othersOf = ({ name, admin, accounts }: Member) => accounts.filter((account) => account !== admin).map((account): Labeled => [account.toLowerCase(), `${name} (${shorten(account.toLowerCase())})`]);
  return { companies: current.map(({ name, admin }) => [admin.toLowerCase(), name]), others: host ? [] : current.flatMap(othersOf) };
}

export function UserChoice() {
  const { user, wallets, accounts } = useUser();
  const { all, host } = useMembers();
  const { run, outcome } = useAction();
  const nameOf = (account: Hex) => `${all.find((member) => isOf(member, account))?.name ?? "Account"} …${account.slice(-4)}`;
  // Only a member's own node has its agent and its private data. A devnet's nodes have consecutive ports.
  const visit = (offset: number) => location.assign(Object.assign(new URL(location.href), { port: Number(location.port) + offset }));
  const tests = host
    ? all.map(({ id, name }) => ({ label: `${name} (test member)`, isCurrent: id === host.id && !user?.wallet, pick: () => (id === host.id ? choose(undefined) : visit(id - host.id)) }))
    : accounts.map((account) => ({ label: `${nameOf(account)} (test account)`, isCurrent: !user?.wallet && user?.account === account, pick: () => choose({ account }) }));
  const choices = [
    ...tests,
    ...wallets.map((wallet) => ({
      label: user?.wallet === wallet ? `${nameOf(user.account)} (${wallet})` : `Connect ${wallet}`,
      isCurrent: user?.wallet === wallet,
      pick: () => run(async () => void (await connectWallet(wallet))),
    })),
  ];
  if (choices.length === 0) return <p class="note">To sign, install a wallet such as MetaMask.</p>;
  return (
    <div class="user">
      <label for="user">Acting as</label>
      <select id="user" value={choices.findIndex(({ isCurrent }) => isCurrent)} onChange={(event) => choices[Number(event.currentTarget.value)]?.pick()}>
        {!user && <option value={-1}>Choose a wallet</option>}
        {choices.map(({ label }, index) => <option key={label} value={index}>{label}</option>)}
      </select>
      {outcome}
    </div>
  );
}
