/** Loses the reply to a call that the console's server has performed. */
import type { Page } from "playwright-core";
import { click, expectText } from "./browser.ts";

/** Presses the button that calls the procedure, and waits until the page has reported the loss. */
export async function clickAndLoseReply(page: Page, button: string, procedure: string): Promise<void> {
  await page.route(
    `**/api/${procedure}`,
    async (route) => {
      await route.fetch({ headers: await route.request().allHeaders() });
      await route.abort();
    },
    { times: 1 },
  );
  await click(page, button);
  await expectText(page, "[role=alert]", "The console server is unreachable");
}
