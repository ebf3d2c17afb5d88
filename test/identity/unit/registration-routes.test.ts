/** Authentication at the route where a person registers a manager. */
import { expect, test, vi } from "vitest";
import { registrationRoutes } from "../../../services/auth/managers/routes.ts";
import { ListenerKind } from "../../../shared/endpoints/contract/wire/views.ts";
import { memoryLedger } from "../../support/identity/memory-ledger.ts";
import { memoryViews, reasonOf } from "../support/memory-views.ts";

test("W10.20 /manager-service-authority forwards a request only if its ID token has no purpose", async () => {
  const auth = await memoryViews();
  await auth.grant("cli");
  const call = vi.fn<() => Promise<never>>().mockRejectedValue(new Error("no primary"));
  const options = { ...auth, ledger: memoryLedger().store(), budget: (answer) => answer, call };
  const route = registrationRoutes(options, ListenerKind.Loopback).find(
    ({ path }) => path === "/manager-service-authority",
  );
  const request = { kind: "prepare", userKey: `U${"A".repeat(55)}` };
  const body = { space: "main", actor: "cli", installation: "i".repeat(26), name: "laptop", request };
  const register = async (claims) =>
    route.handle(
      { ...body, idToken: await auth.token(claims) },
      { listener: ListenerKind.Loopback, address: "127.0.0.1" },
    );

  expect(reasonOf(await register({ purpose: "dm-reader" }))).toBe("401 proof-purpose");
  expect(call).not.toHaveBeenCalled();
  await expect(register({})).rejects.toThrow("no primary");
  expect(call).toHaveBeenCalledOnce();
});
