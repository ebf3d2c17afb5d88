/** What set-up concludes from the permissions that GitHub reports. */
import { expect, test } from "vitest";
import { Account } from "../../../../coding/cli/deployment/forge.ts";
import { startGitHub } from "../../support/github.ts";

test("an app's token is accepted without being called verified, and a reader's is refused", async () => {
  const { url, token, authority, account } = await startGitHub();
  const check = () => new Account({ url, kind: "github", ca: authority.ca }, token).checkPushAccess("acme/shop");
  expect(await check()).toBe("allowed");
  account.mayPush = false;
  await expect(check()).rejects.toThrow("may not push to acme/shop");
  account.isApp = true;
  expect(await check()).toBe("unknown");
});
