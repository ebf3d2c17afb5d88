/** The page that opens after sign-in. */
import { expect, test } from "vitest";
import { expectText } from "../browser.ts";
import { page } from "./shared.ts";

export function firstPageCases(): void {
  test("the first page loads under 150 KB of compressed JavaScript", async () => {
    await expectText(page, ".empty", "Nothing needs you");
    const bytes = await page.evaluate<number>(
      "performance.getEntriesByType('resource').filter(({ name }) => name.endsWith('.js')).reduce((sum, file) => sum + file.encodedBodySize, 0)",
    );
    expect(bytes).toBeGreaterThan(10_000);
    expect(bytes).toBeLessThan(150_000);
  });
}
