// Builds the page into ../rpc/page, from where the node's binary has it.
//   node build.mjs            builds
//   node build.mjs --check    builds elsewhere, and fails if ../rpc/page is not the same
import { build } from "esbuild";
import { readFileSync } from "node:fs";
import { mkdtemp, mkdir, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";
import solc from "solc";

const here = dirname(fileURLToPath(import.meta.url));
const published = resolve(here, "../rpc/page");
/** All files together, compressed. */
const BYTES_MAX = 400_000;

/** `import abi from ".../IThings.sol"` gives the interface's ABI. */
const solidity = {
  name: "solidity",
  setup({ onLoad }) {
    onLoad({ filter: /\.sol$/ }, async ({ path }) => {
      const read = (file) => ({ contents: readFileSync(join(dirname(path), file), "utf8") });
      const name = basename(path, ".sol");
      const input = {
        language: "Solidity",
        sources: { [`${name}.sol`]: { content: await readFile(path, "utf8") } },
        settings: { outputSelection: { "*": { "*": ["abi"] } } },
      };
      const output = JSON.parse(solc.compile(JSON.stringify(input), { import: read }));
      const abi = output.contracts?.[`${name}.sol`]?.[name]?.abi;
      if (!abi) return { errors: [{ text: JSON.stringify(output.errors) }] };
      // What tools for people say of types is of no use here.
      const bare = JSON.stringify(abi, (key, value) => (key === "internalType" ? undefined : value));
      return { contents: bare, loader: "json", watchFiles: [path] };
    });
  },
};

async function buildInto(folder) {
  await mkdir(folder, { recursive: true });
  const { metafile } = await build({
    absWorkingDir: here,
    entryPoints: { page: "src/main.tsx" },
    outdir: folder,
    bundle: true,
    minify: true,
    format: "esm",
    target: ["chrome111", "firefox113", "safari16.4"],
    jsx: "automatic",
    jsxImportSource: "preact",
    // They are in packages.json.
    legalComments: "none",
    metafile: true,
    plugins: [solidity],
    logLevel: "warning",
  });
  await writeFile(join(folder, "index.html"), await readFile(join(here, "src/index.html")));
  await writeFile(join(folder, "world.json"), await world());
  await writeFile(join(folder, "icon.svg"), await readFile(join(here, "src/icon.svg")));
  await writeFile(join(folder, "packages.json"), `${JSON.stringify(await packages(metafile), null, 2)}\n`);
}

/** The packages that the page has something of, with their licences: for the bill of materials. */
async function packages({ outputs }) {
  const inputs = Object.values(outputs).flatMap((output) => Object.entries(output.inputs));
  const paths = inputs.filter(([, input]) => input.bytesInOutput > 0).map(([path]) => path);
  const folders = [...paths, "node_modules/world-atlas/"].flatMap((path) => path.match(/^.*node_modules\/(?:@[^/]+\/)?[^/]+/) ?? []);
  const found = new Map();
  for (const folder of [...new Set(folders)].sort()) {
    const read = (file) => readFile(resolve(here, folder, file), "utf8");
    const { name, version, license } = JSON.parse(await read("package.json"));
    const file = (await readdir(resolve(here, folder))).sort().find((file) => /^licen[cs]e/i.test(file));
    found.set(`${name}@${version}`, { name, version, license, text: file && (await read(file)) });
  }
  return [...found.values()];
}

/** Coasts and borders of the world (Natural Earth, 1:50 million), without what the map does not draw. */
async function world() {
  const { type, transform, arcs, objects } = JSON.parse(await readFile(join(here, "node_modules/world-atlas/countries-50m.json"), "utf8"));
  return JSON.stringify({ type, transform, objects: { land: objects.land }, arcs });
}

async function compare(built) {
  const names = [...new Set([...(await readdir(built)), ...(await readdir(published))])];
  const differ = [];
  for (const name of names) {
    const read = (folder) => readFile(join(folder, name)).catch(() => undefined);
    const [left, right] = await Promise.all([read(built), read(published)]);
    if (!left || !right || !left.equals(right)) differ.push(name);
  }
  if (differ.length > 0) {
    console.error(`rpc/page is not what web/ gives: ${differ.join(", ")}. Run \`make page\` and commit what it writes.`);
    process.exitCode = 1;
  }
}

const checks = process.argv.includes("--check");
const folder = checks ? await mkdtemp(join(tmpdir(), "pervade-page-")) : published;
try {
  await buildInto(folder);
  let bytes = 0;
  for (const name of await readdir(folder)) bytes += gzipSync(await readFile(join(folder, name)), { level: 9 }).length;
  console.log(`${Math.ceil(bytes / 1000)} kB compressed`);
  if (bytes > BYTES_MAX) {
    console.error(`the page has more than ${BYTES_MAX / 1000} kB`);
    process.exitCode = 1;
  }
  if (checks) await compare(folder);
} finally {
  if (checks) await rm(folder, { recursive: true });
}
