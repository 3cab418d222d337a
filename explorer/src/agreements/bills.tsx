/** The table of bills, with their payment and their invoices. */
import { Clock } from "../clock";
import { useAction } from "../components/action";
import { Badge, Panel, QueryView, type Tone } from "../components/layout";
import { save } from "../download";
import { link } from "../router";
import { type AgreementDetails, type BillSummary, day, isInsurance, isNonzero, isSetOff, money, nameOf, sdk } from "./client";
import { AgreementsHeader } from "./header";
import { type Column, FilteredTable, type Ledger, Parties, Table, usePages } from "./ledger";

const AGREEMENT_ROWS = 12;
const PAYMENTS: Record<BillSummary["payment"], [string, Tone]> = { pending: ["Not final", "plain"], unpaid: ["Unpaid", "wait"], overdue: ["Overdue", "bad"], paid: ["Paid", "good"] };
const FILES = { html: ["Printable", "html", "text/html"], ubl: ["E-invoice", "xml", "application/xml"], csv: ["CSV", "csv", "text/csv"] } as const;

/** Several periods can lie in one day, so a row also has the number by which the steps and the history name its period. */
function Subject({ bill: { period, version, start, end, timeZone } }: { bill: BillSummary }) {
  if (period === null) return <>Fee</>;
  const days = Clock.of(timeZone).between(start, Math.max(start, end - 1), "day");
  return <>{version === null ? days : `Correction for ${days}`} <small class="line">period {period + 1}</small></>;
}

function Document({ agreement, number }: { agreement: number; number: string }) {
  const { isRunning, run, outcome } = useAction();
  const download = async (format: keyof typeof FILES) => {
    const invoice = await sdk().getInvoice({ agreement, number });
    const { isCreditNote, net, vat, gross, currency } = invoice;
    const [, extension, type] = FILES[format];
    save(number, extension, [invoice[format]], type);
    return `${isCreditNote ? "Credit note" : "Invoice"}: ${money(net, currency)} plus ${money(vat, currency)} VAT makes ${money(gross, currency)}.`;
  };
  return (
    <div class="document" role="group" aria-label={number}>
      {number}
      <span class="actions">
        {(Object.keys(FILES) as (keyof typeof FILES)[]).map((format) => <button key={format} type="button" class="small" disabled={isRunning} onClick={() => run(() => download(format))}>{FILES[format][0]}</button>)}
      </span>
      {outcome}
    </div>
  );
}

function Documents({ bill: { agreement, invoiceNumber, earlierNumbers } }: { bill: BillSummary }) {
  return (
    <>
      {invoiceNumber && <Document agreement={agreement} number={invoiceNumber} />}
      {earlierNumbers.length > 0 && <details><summary>Replaced and canceled</summary>{earlierNumbers.map((number) => <Document key={number} agreement={agreement} number={number} />)}</details>}
    </>
  );
}

function Amount({ bill: { amount, gross, held, currency } }: { bill: BillSummary }) {
  if (amount === null) return <>Confidential</>;
  return (
    <>
      {money(amount, currency)} {amount.startsWith("-") && <small class="line">credit</small>}
      {gross !== null && gross !== amount && <> <small class="line">{money(gross, currency)} with VAT</small></>}
      {isNonzero(held) && <> <small class="line">{money(held, currency)} held</small></>}
    </>
  );
}

function Payment({ bill }: { bill: BillSummary }) {
  const { payment, dueDate, amount, gross, payable, currency } = bill;
  if (isSetOff(bill)) return <><Badge tone="good">Set off</Badge> <small class="line">nothing to pay</small></>;
  const [text, tone] = PAYMENTS[payment];
  return (
    <>
      <Badge tone={tone}>{text}</Badge>
      {isNonzero(payable) && payable !== (gross ?? amount) && <> <small class="line">{money(payable, currency)} left to pay</small></>}
      {dueDate && payment !== "paid" && <> <small class="line">due {day(dueDate)}</small></>}
    </>
  );
}

const MONEY_COLUMNS: Column<BillSummary>[] = [
  { title: "Amount", sort: "amount", class: "number", cell: (bill) => <Amount bill={bill} /> },
  { title: "Payment", sort: "dueDate", class: "payment", cell: (bill) => <Payment bill={bill} /> },
  { title: "Invoice", class: "whole", cell: (bill) => <Documents bill={bill} /> },
];

const BILLS: Ledger<BillSummary> = {
  noun: "bill",
  searches: "Invoice, order, title or company",
  empty: "There are none yet. A bill appears here once a period of an agreement is decided.",
  load: (filter) => sdk().getBills(filter).then((page) => ({ ...page, rows: page.bills })),
  key: ({ agreement, period, version, payee }) => [agreement, period, version, payee].join(),
  columns: [
    { title: "Agreement", sort: "title", cell: ({ agreement, title, orderReference }) => <><a class="typed" href={link("agreement", agreement)}>{title}</a> <small class="line">No. {agreement}{orderReference && <>, order <bdi class="typed">{orderReference}</bdi></>}</small></> },
    { title: "Other party", sort: "party", cell: (bill, company) => <Parties {...bill} company={company} /> },
    { title: "Time", sort: "start", cell: (bill) => <Subject bill={bill} /> },
    ...MONEY_COLUMNS,
  ],
  csv: {
    agreement: ({ agreement }) => agreement,
    title: ({ title }) => title,
    order: ({ orderReference }) => orderReference,
    kind: ({ period, version }) => (period === null ? "fee" : version === null ? "bill" : "correction"),
    supplier: ({ supplier }) => supplier.member ?? supplier.address,
    customer: ({ customer }) => customer.member ?? customer.address,
    start: ({ start, timeZone }) => Clock.of(timeZone).input(start),
    end: ({ end, timeZone }) => Clock.of(timeZone).input(end),
    time_zone: ({ timeZone }) => Clock.of(timeZone).zone,
    currency: ({ currency }) => currency,
    amount: ({ amount }) => amount,
    held: ({ held }) => held,
    invoice: ({ invoiceNumber }) => invoiceNumber,
    due_date: ({ dueDate }) => dueDate,
    payment: ({ payment }) => payment,
    gross: ({ gross }) => gross,
    set_off: ({ setOff }) => setOff,
    payable: ({ payable }) => payable,
  },
};

export const Bills = () => (
  <>
    <AgreementsHeader view="bills" />
    <FilteredTable ledger={BILLS} />
    <p class="note">An open credit note is set off against its open invoice. The VAT that an invoice adds stays payable even if an escrow has paid the bill.</p>
  </>
);

/** The bills of one agreement. The panel appears with the first. */
export function Invoices({ details: { summary, payees, invoicingPayees } }: { details: AgreementDetails }) {
  const { query, isStale, pages } = usePages(BILLS, { agreement: summary.id }, AGREEMENT_ROWS);
  if (!query.value?.count) return null;
  const hasInvoices = !isInsurance(summary.template);
  const first: Column<BillSummary> = { title: "For", cell: (bill) => <><Subject bill={bill} /> {payees.length > 1 && <small class="line">to {nameOf(bill.supplier)}</small>}</> };
  const columns = [first, ...MONEY_COLUMNS.filter(({ title }) => hasInvoices || title !== "Invoice")];
  return (
    <Panel title={hasInvoices ? "Invoices and payments" : "Payments"}>
      <QueryView query={query}>{({ rows }) => <Table ledger={{ ...BILLS, columns }} rows={rows} isBusy={isStale} />}</QueryView>
      {hasInvoices && invoicingPayees?.length === 0 && <p class="note">The agreement has no invoice details. Propose a change that adds them, or write the invoice in your accounting software.</p>}
      {pages}
    </Panel>
  );
}
