/**
 * Usage: node scripts/build/image.ts DIRECTORY
 *
 * Writes the files that the Dockerfile copies over the source: `dist/`, and in place of each program's source file a link
 * to its build. Compose files, Helm charts and scripts of every release start programs by their source paths. Node follows
 * the link before it looks at the extension, so those commands run the build.
 *
 * The other source files stay, because the SDK and mounted scripts import them. So do scripts and workflows, which
 * `shippedFile` finds above `dist/`.
 */
import { mkdirSync, symlinkSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { bundleCli, bundleConsoleServer, bundleServices, servicePrograms } from "./bundles.ts";
import { writeContracts } from "./contracts.ts";

/** The package lacks these, because only containers run them. Programs that rarely run are left as source. */
const CONTAINER_PROGRAMS = [
  "cli/deployment/main.ts",
  "launcher/container/proxy.ts",
  "services/trust/initialise.ts",
  "services/trust/key-copy/service.ts",
  "services/trust/renewer.ts",
];

const [directory] = process.argv.slice(2);
if (directory === undefined) throw new Error("usage: node scripts/build/image.ts DIRECTORY");
const root = resolve(directory);
const dist = join(root, "dist");

function link(path: string, target: string): void {
  mkdirSync(dirname(path), { recursive: true });
  symlinkSync(relative(dirname(path), target), path);
}

const programs = [...servicePrograms(), ...CONTAINER_PROGRAMS];
await Promise.all([bundleCli(dist, "image"), bundleServices(dist, programs, "image"), bundleConsoleServer(dist)]);
writeContracts(dist);
for (const program of [...programs, "cli/main.ts", "console/server/main.ts"])
  link(join(root, program), join(dist, program.replace(/\.ts$/, ".js")));
// Another stage of the Dockerfile builds the web application.
link(join(dist, "console/assets"), join(root, "console/assets"));
