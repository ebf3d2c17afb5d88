/** Signing in on an identity provider's own pages. The tests of a local console and of Compose's both take these steps. */
import type { Page } from "playwright-core";
import { expect } from "vitest";
import type { IdentityProvider } from "../../support/identity/identity-provider.ts";
import { accessibilityProblems, click, expectText } from "../browser.ts";

async function signInAt(page: Page, login: string): Promise<void> {
  await page.locator("input[name=login]").fill(login);
  await page.locator("input[name=password]").fill("any");
  await click(page, "Sign-in");
  await click(page, "Continue");
}

/** Cancels once, and then signs in from the page that shows the failure. */
export async function expectProviderSignIn(page: Page, idp: IdentityProvider): Promise<void> {
  const openProvider = async (): Promise<void> => {
    await page.getByRole("link", { name: "Sign in with your identity provider" }).click();
    await page.waitForURL(`${idp.issuer}/interaction/*`);
  };

  await page.goto("/health");
  await openProvider();
  await page.getByRole("link", { name: "Cancel" }).click();
  await expectText(page, ".sign-in [role=alert]", /rejected the request.*Sign in again/);
  expect(await accessibilityProblems(page)).toEqual([]);
  expect(idp.granted).toEqual([]);

  await openProvider();
  await signInAt(page, "dana");
  await expectText(page, ".account", "Acting as cli");
  await expectText(page, "h1", "Health");
  await expectText(page, ".header", "Limited to your own permissions");
  expect(idp.granted).toEqual(["authorization_code"]);
  expect(await page.getByRole("link", { name: "Requests" }).count()).toBe(0);
}
