/** The space, page and second user that all cases share, and their common assertions. */
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, expect } from "vitest";
import { signedIn } from "../../../shared/local/signed-in.ts";
import type { Session } from "../../../shared/sdk/index.ts";
import { accessibilityProblems, expectText } from "../browser.ts";
import { type ConsoleSpace, startConsoleSpace } from "../space.ts";

export const MARKUP = "<img src=x onerror=alert(1)><b>bold</b>";

// These are set before the first test, so read them only inside a test.
export let space: ConsoleSpace;
export let page: Page;
export let alice: Session;

export const connectAs = (actor: string): Promise<Session> =>
  space.openSession(signedIn({ actor, state: space.state }));
const assertNoProblems = (): void => expect(space.problems.splice(0)).toEqual([]);

export function shareSpace(env: Readonly<Record<string, string>> = {}, otherDaemons: readonly string[] = []): void {
  beforeAll(async () => {
    space = await startConsoleSpace(env, otherDaemons);
    page = space.page;
    alice = await connectAs("alice");
  });
  afterEach(assertNoProblems);
  afterAll(() => space.stop());
}

export async function screenshot(name: string): Promise<void> {
  const directory = process.env["COTAL_TEST_SCREENSHOTS"];
  if (directory !== undefined) await page.screenshot({ path: join(directory, `${name}.png`) });
}

export async function expectAccessible(subject = page): Promise<void> {
  expect.soft(await accessibilityProblems(subject)).toEqual([]);
}

export async function expectMarkupAsText(...selectors: string[]): Promise<void> {
  for (const selector of selectors) await expectText(page, selector, MARKUP);
  expect(await page.locator("main :is(img, b, script)").count()).toBe(0);
}

export async function headersOf(subject: Page): Promise<Record<string, string>> {
  const [cookie] = await subject.context().cookies();
  return {
    origin: space.url,
    cookie: `${cookie?.name}=${cookie?.value}`,
    "x-console-key": await subject.evaluate<string>("localStorage.getItem('key')"),
  };
}

export async function statusOf(
  path: string,
  headers: Record<string, string>,
  body: object = {},
): Promise<number | undefined> {
  const sent = request(space.url + path, {
    method: "POST",
    headers: { "content-type": "application/json", ...headers },
  });
  const [response] = (await once(sent.end(JSON.stringify(body)), "response")) as [IncomingMessage];
  return response.resume().statusCode;
}
