/** Runs a test space's authority plane in the test process, without an edge. */
import { scopeOptions } from "../../support/scope.ts";
import type { ServedSpace } from "../../../shared/daemon/spaces.ts";
import { openScope } from "../../../shared/daemon/scope.ts";
import { type AuthSpace, type OpenSpaceOptions, openSpace } from "../../../services/auth/open-space.ts";
import { eventually } from "../../support/cli.ts";
import { EVERYTHING } from "../../support/plane-dependencies.ts";
import type { TestSpace } from "../../support/space.ts";

export type OpenPlane = AuthSpace & ServedSpace;

const nothing = (): void => undefined;

/** Opens the plane without waiting for the claim. */
export function beginPlane(space: TestSpace, over: Partial<OpenSpaceOptions> = {}): Promise<OpenPlane> {
  const options: OpenSpaceOptions = {
    roles: { edge: false, plane: true },
    plane: { policy: "auto", defaults: EVERYTHING, actorsPerOwner: 10 },
    chat: { slotsPerOwner: 8, onSweep: nothing },
    evidence: { onPrune: nothing, onFence: nothing },
    edge: {} as OpenSpaceOptions["edge"],
    onPlane: nothing,
    onResume: nothing,
    onAuthorities: nothing,
    ...over,
  };
  return openScope(scopeOptions("auth", space), (scope) => openSpace(scope, options));
}

/** Opens it, and waits until it holds the claim. */
export async function openPlane(space: TestSpace, over: Partial<OpenSpaceOptions> = {}): Promise<OpenPlane> {
  const opened = await beginPlane(space, over);
  const held = await eventually(
    () => opened.holdsPlane(),
    (holds) => holds,
    10_000,
  );
  if (held) return opened;
  await opened.close();
  throw new Error("the plane was never held");
}
