/** How repositories are named and compared, and which events a trigger takes for its own. */
import { expect, test } from "vitest";
import { isEventOf, triggerForEvent } from "../../../cli/webhooks/triggers/repositories.ts";
import { isSameRepository } from "../../../shared/workflows/contract/repository-names.ts";

test.each([
  ["Acme/Shop", true],
  ["acme/shop.git", true],
  ["http://gitea:3000/prefix/acme/shop.git/", true],
  ["git@work-alias:acme/shop.git", true],
  ["ssh://git@example.com:2222/acme/shop", true],
  ["acme/shop2", false],
  ["other/shop", false],
  ["shop", false],
  ["", false],
])("%j names acme/shop: %s", (text, expected) => {
  expect(isSameRepository("acme/shop", text)).toBe(expected);
});

const SHOP = { name: "acme/shop", id: 7, fullName: "acme/shop", webUrl: "https://git.example.com/acme/shop" };
const event = (id: number | undefined, name: string, site = "https://git.example.com") => ({
  id,
  full_name: name,
  html_url: `${site}/${name}`,
});

test.each([
  ["itself, in another case", SHOP, event(7, "Acme/Shop"), true],
  ["itself, at another web address", SHOP, event(7, "acme/shop", "http://gitea:3000"), true],
  ["itself, renamed", SHOP, event(7, "sales/store"), true],
  ["its neighbour", SHOP, event(8, "acme/billing"), false],
  ["one that took its name", SHOP, event(9, "acme/shop"), false],
  ["one with its id on another forge", SHOP, event(7, "acme/billing", "https://other.example.com"), false],
  ["its newer name, without an id", { ...SHOP, fullName: "acme/store" }, event(undefined, "acme/store"), true],
  ["its name, if only that is known", { name: "acme/shop" }, event(1, "acme/shop"), true],
  ["another name, if only that is known", { name: "acme/shop" }, event(1, "acme/store"), false],
  ["no repository", SHOP, undefined, false],
])("an event of %s", (_title, entry, repository, expected) => {
  expect(isEventOf(entry, repository)).toBe(expected);
});

test("an event gets its repository's input, or is refused", async () => {
  const repositories = [SHOP, { name: "acme/billing", input: { coder: "python" } }];
  const trigger = { isTask: true, repositories, start: { input: { task: "Fix", coder: "coder" } } };
  const route = (repository?: object) => triggerForEvent({}, trigger, { forge: { repository } });
  expect(await route(event(8, "acme/billing"))).toMatchObject({ start: { input: { task: "Fix", coder: "python" } } });
  for (const other of [event(9, "acme/other"), event(9, "acme/shop"), undefined])
    expect(await route(other)).toMatchObject({ status: 422, result: "unlisted-repository" });
});
