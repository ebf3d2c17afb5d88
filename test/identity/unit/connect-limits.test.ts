/** Whose allowance of connections an attempt uses. */
import { expect, test } from "vitest";
import { DEFAULT_LIMIT_SIZES, createConnectLimits } from "../../../services/auth/edge/connect-limits.ts";
import { personActor } from "../../../shared/identity/contract/person-actor.ts";

test("admitted people do not use up their publisher's allowance, but its other actors do", () => {
  const limits = createConnectLimits({ ...DEFAULT_LIMIT_SIZES, owner: { burst: 2, perMinute: 2 } }, () => 0);
  const exceededBy = (actor: string) => limits.chargePrincipal({ owner: "publisher", actor })?.limit;
  const people = ["ann", "bob", "cy"].map((name) => personActor("https://login.example.com", name));
  expect(people.map(exceededBy)).toEqual([undefined, undefined, undefined]);
  expect(["one", "two", "three"].map(exceededBy)).toEqual([undefined, undefined, "owner"]);
});

test("by default a person's commands may connect 300 times at once, and then leave room for that person's agents", () => {
  const limits = createConnectLimits(DEFAULT_LIMIT_SIZES, () => 0);
  const admitted = (actor: string) =>
    Array.from({ length: 1000 }, () => limits.chargePrincipal({ owner: "ann", actor })).filter((limit) => !limit)
      .length;
  expect([admitted("cli"), admitted("agent")]).toEqual([300, 30]);
});
