// Tests the modules that need no browser. tests/clients/browser.mjs tests the pages.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { buildSync } from "esbuild";

function load(path) {
  const entryPoints = [fileURLToPath(new URL(path, import.meta.url))];
  const [{ text }] = buildSync({ entryPoints, bundle: true, format: "esm", write: false }).outputFiles;
  return import(`data:text/javascript,${encodeURIComponent(text)}`);
}

const { csvRow } = await load("src/csv.ts");
const { difference, edited, edits } = await load("src/agreements/difference.ts");
const { rounded } = await load("src/format.ts");
const { limitLabels } = await load("src/limit-labels.ts");
const { Notation } = await load("src/notation.ts");

test("CSV cells are escaped as in Rust", () => {
  const examples = JSON.parse(readFileSync(new URL("../history/csv/cells.json", import.meta.url)));
  assert.deepEqual(examples.map(([cell]) => csvRow(["first", cell])), examples.map(([, written]) => `first,${written}\r\n`));
});

test("only a reading with more decimal places than a sensor has is rounded", () => {
  for (const value of [21.0625, 1234567.891, -0.0004, 0, 1e21]) assert.equal(rounded(value), value);
  // The inputs are 50 km/h in m/s, 41.3 °F and -0.5 °F in °C, a meter in kWh, and a trace.
  assert.deepEqual([13.888889, 5.166667, -18.055556, 123456.789012, 0.00001234567].map(rounded), [13.89, 5.17, -18.06, 123456.79, 0.0000123]);
});

test("limits that are too close for their own labels share one above the highest", () => {
  const limits = [{ value: 2, label: "Lowest" }, { value: 8, label: "Highest" }, { value: 0, label: "Freezing" }, { value: 8, label: "Highest" }];
  const at = (pixelsPerDegree) => limitLabels(limits, (value) => 200 - value * pixelsPerDegree, String).map(({ value, text }) => `${value}: ${text}`);
  assert.deepEqual(at(20), ["0: Freezing 0", "2: Lowest 2", "8: Highest 8"]);
  assert.deepEqual(at(5), ["2: Limits 0, 2", "8: Highest 8"]);
  assert.deepEqual(at(2), ["8: Limits 0, 2, 8"]);
});

// The spellings are those of the Unicode CLDR.
test("amounts are read in the locale's notation", () => {
  for (const [locale, text, amount] of [
    ["de", "2000,00", "2000.00"], ["de", "2.000,00", "2000.00"], ["de", "1.000.000", "1000000"], ["de", "0,215", "0.215"], ["de", "5,", "5"], ["de", " -,5 ", "-0.5"],
    ["de", "7,7 %", "7.7 %"], ["de", "9,50 EUR", "9.50 EUR"], ["de", "1234,567", "1234.567"], ["en", "2,000.00", "2000.00"], ["en", "2000", "2000"],
    ["fr", "2 000,5", "2000.5"], ["sv", "−2\u00a0000", "-2000"], ["de-CH", "2'000.50", "2000.50"], ["en-IN", "12,34,567.8", "1234567.8"],
    ["en", "0.123456789012345678901", "0.123456789012345678901"],
  ]) assert.deepEqual(new Notation(locale).read(text), { amount }, `${text} in ${locale}`);
});

test("an ambiguous or foreign amount is refused, with spellings that are not", () => {
  for (const locale of ["de", "en", "fr"]) {
    for (const text of ["2.000", "2,000", "-999.999", "2.000 EUR"]) assert.match(new Notation(locale).read(text).problem, /ambiguous/, `${text} in ${locale}`);
  }
  for (const [text, spellings] of [["2.000", "2000 or 2"], ["2.500", "2500 or 2,5"], ["1,859", "1859 or 1,8590"]]) {
    assert.equal(new Notation("de").read(text).problem, `${text} is ambiguous. Write ${spellings}.`);
  }
  for (const [locale, text] of [["de", "2000.00"], ["de", "0.215"], ["de", "2,000.00"], ["de", "1.23,4"], ["en", "2000,00"], ["en", "2,50"], ["en", "-"], ["en", "EUR"], ["en", "2.000?"]]) {
    assert.match(new Notation(locale).read(text).problem, /^Write a number such as 12[.,]345[.,]50\.$/, `${text} in ${locale}`);
  }
});

test("an angle takes either decimal separator, because it has no thousands", () => {
  for (const text of ["13.405", "13,405"]) assert.deepEqual(new Notation("de").readAngle(text), { amount: "13.405" });
  assert.equal(new Notation("de").readAngle("1.340,5").problem, "Write degrees such as 52,52.");
});

test("a stored amount is shown so that it reads as the same value", () => {
  for (const notation of ["de", "en", "fr", "ar-EG"].map((locale) => new Notation(locale))) {
    for (const amount of ["2000.00", "1.859", "-1.859", "0.215", "12"]) assert.equal(Number(notation.read(notation.write(amount)).amount), Number(amount));
  }
});

test("a change of a weekly tariff has all of its prices", () => {
  const tariff = (value) => ({ prices: [{ from: "Mon 08:00:00", value }, { from: "Sat 00:00:00", value: "0.21" }] });
  assert.equal(difference(tariff("0.34"), tariff("0.34")), undefined);
  assert.deepEqual(difference(tariff("0.34"), tariff("0.36")), tariff("0.36"));
});

test("a change has only the edited parameters, so that other items keep their own values", () => {
  const before = { charge: "9.50", unit: "kWh", registers: [{ label: "Energy", prices: [{ from: "06:00", value: "0.34" }, { value: "0.21" }] }] };
  const withPrices = (prices) => ({ ...before, registers: [{ label: "Energy", prices }] });
  assert.equal(difference(before, structuredClone(before)), undefined);
  assert.deepEqual(difference(before, { ...before, charge: "10", unit: undefined }), { charge: "10", unit: null });
  assert.deepEqual(difference(before, withPrices([{ from: "06:00", value: "0.34" }, { value: "0.25" }])), { registers: { 0: { prices: [{ from: "06:00", value: "0.34" }, { value: "0.25" }] } } });
  // The remaining price must not inherit the time of the removed one.
  assert.deepEqual(difference(before, withPrices([{ value: "0.21" }])), { registers: { 0: { prices: [{ from: null, value: "0.21" }] } } });
});

test("edits fit the parameters of another time, whose untouched prices stay", () => {
  const tariff = (day, night) => ({ charge: "9.50", prices: [{ from: "06:00", value: day }, { from: "22:00", value: night }] });
  const patch = edits(tariff("0.34", "0.21"), tariff("0.34", "0.25"));
  assert.deepEqual(edited(tariff("0.40", "0.21"), patch), tariff("0.40", "0.25"));
  for (const after of [{ prices: [{ value: "1" }] }, { ...tariff("0.34", "0.21"), charge: "1", more: { unit: "kWh" } }]) {
    assert.deepEqual(edited(tariff("0.34", "0.21"), edits(tariff("0.34", "0.21"), after)), after);
  }
});

test("a download of readings says if the node lacks some", async (t) => {
  const { saveReadings } = await load("src/download.ts");
  globalThis.document = { createElement: () => ({ click() {} }) };
  // The file is released after a minute, which would delay the exit.
  const { setTimeout } = globalThis;
  t.mock.method(globalThis, "setTimeout", (work) => setTimeout(work));
  for (const [page, warns] of [[{}, false], [{ gaps: [{ reason: "erased" }] }, true], [{ retained: { fromTimeMs: "0x5" } }, false], [{ retained: { fromTimeMs: "0x6" } }, true]]) {
    t.mock.method(globalThis, "fetch", async () => Response.json([{ id: 0, result: { observations: [], ...page } }]));
    assert.equal(Boolean(await saveReadings("attic", { fromTimeMs: "0x5" })), warns, JSON.stringify(page));
  }
});
