/** A space with agents and workflows, `cotal console`, and a signed-in page. */
import type { Page } from "playwright-core";
import { runsOf } from "../../shared/workflows/client/index.ts";
import { type Running, startCli } from "../support/programs/cli.ts";
import { startManagedSpace } from "../support/spaces/managed-space.ts";
import { launchBrowser, openPage } from "./browser.ts";

export type ConsoleSpace = Awaited<ReturnType<typeof startConsoleSpace>>;

export async function linkOf(command: Running): Promise<string> {
  await command.waitForOutput("#link=", 80_000);
  return String(command.items()[0]?.["link"]);
}

export async function startConsoleSpace(
  env: Readonly<Record<string, string>> = {},
  otherDaemons: readonly string[] = [],
) {
  await using cleanup = new AsyncDisposableStack();
  const browser = cleanup.use(await launchBrowser());
  const space = cleanup.adopt(await startManagedSpace(env, undefined, ["workflow", ...otherDaemons]), ({ stop }) =>
    stop(),
  );
  // The test build has no console server, and `node` makes the command run from source.
  const link = await linkOf(startCli(["console", "--json", "--state", space.state], { node: process.execPath }));
  const url = new URL(link).origin;
  const problems: string[] = [];
  const visit = (address: string): Promise<Page> => openPage(browser, address, problems);
  const page = await visit(link);
  const owned = cleanup.move();
  return {
    ...space,
    runs: runsOf(space.session),
    link,
    url,
    page,
    problems,
    visit,
    /** Signs another actor in to the same server. */
    signInAs: async (actor: string): Promise<{ page: Page; command: Running }> => {
      const command = space.start("console", "--json", "--url", url, "--as", actor);
      return { page: await visit(await linkOf(command)), command };
    },
    stop: () => owned.disposeAsync(),
  };
}
