/** The heading and the tabs that the lists of agreements, bills and colleagues share. */
import { link } from "../router";
import { UserChoice } from "./user";

const TITLES = { agreements: "Agreements", bills: "Bills", colleagues: "Colleagues" };

export function AgreementsHeader({ view }: { view: keyof typeof TITLES }) {
  return (
    <>
      <header class="title">
        <h1>{TITLES[view]}</h1>
        {view === "agreements" && <a class="button primary" href={link("offer")}>New offer</a>}
        <UserChoice />
      </header>
      <nav class="tabs" aria-label="Agreements, bills and colleagues">
        {Object.entries(TITLES).map(([name, title]) => <a key={name} href={link(name)} aria-current={name === view ? "page" : undefined}>{title}</a>)}
      </nav>
    </>
  );
}
