/** A credentials file has only the rights that it was minted with, so a denial that no grant explains says to renew it. */
import { PermissionViolationError } from "@nats-io/transport-node";
import { expect, test } from "vitest";
import { fromNats } from "../../../shared/core/broker/errors.ts";
import { missingGrant } from "../../../shared/endpoints/client/missing-grant.ts";

const ANN = { owner: "acme", actor: "ann" };

test("a denied subject says to renew the credentials file", () => {
  const denial = new PermissionViolationError("denied", "publish", "cotal.main.update.acme.bob.acme.ann");
  expect(fromNats(denial, "send").next).toContain("renew the file");
});

test("a denied command says so if every agent may call it, but not if it needs a capability", () => {
  expect(missingGrant(ANN, { endpoint: "delivery", command: "request" }).next).toContain("renew the file");
  expect(missingGrant(ANN, { endpoint: "com.example.shop", command: "buy" }).next).toContain("cotal actor grant");
});
