/**
 * Builds and parses request subjects (§13.2):
 * `cotal.<space>.ep[.v1].<route>.<endpoint>[.<instanceId>].<command>[.<target>].<caller>.<nonce>`.
 * `<target>` (`modes.ts`) and `<caller>` (`rails.ts`) can each be several tokens. `rails.ts` also explains `.v1`.
 *
 * Invariants
 * 1. Parsing exactly reverses building. Any other subject identifies no caller, so its message is dropped.
 * 2. Reserved words at fixed positions identify the rail, route and mode. The token count never does.
 */
import { blockTokens, parseTargetBlock, type TargetBlock } from "./modes.ts";
import { form, joinSubject, writeToken } from "./forms.ts";
import { cachedSubjectParser } from "./subject-cache.ts";
import { type CallTail, type CallerTail, railOf, railPrefix, readTail, splitRail, tailTokens } from "./rails.ts";

/** Where a request goes: to any one instance, to all instances, or to a specific instance. */
export const Route = { One: "one", All: "all", Inst: "inst" } as const;
export type Route = (typeof Route)[keyof typeof Route];

export type RouteTo =
  | { readonly route: typeof Route.One | typeof Route.All }
  | { readonly route: typeof Route.Inst; readonly instanceId: string };

export type CommandAddress = RouteTo & { readonly endpoint: string; readonly command: string };

export type CallAddress = CommandAddress & {
  /** Absent for an untargeted command. */
  readonly target?: TargetBlock;
};

export type EndpointRequestSubject = CallAddress & CallTail & { readonly space: string };

const WITHOUT_INSTANCE = form("endpoint", "command");
const WITH_INSTANCE = form("endpoint", "instanceId", "command");

export function requestSubject(request: EndpointRequestSubject): string {
  const destination = request.route === Route.Inst ? WITH_INSTANCE.write(request) : WITHOUT_INSTANCE.write(request);
  return joinSubject([
    ...railPrefix(request.space, railOf(request)),
    writeToken("route", request.route),
    ...destination,
    ...blockTokens(request.target),
    ...tailTokens(request),
  ]);
}

export const parseRequestSubject: (subject: string) => EndpointRequestSubject | undefined =
  cachedSubjectParser(parseBeforeNonce);

function parseBeforeNonce(prefix: string): (CallAddress & CallerTail & { readonly space: string }) | undefined {
  const split = splitRail(prefix);
  const [route, ...rest] = split?.rest ?? [];
  const destination = readDestination(route, rest);
  if (split === undefined || destination === undefined) return undefined;
  const block = parseTargetBlock(destination.rest);
  const tail = block === undefined ? undefined : readTail(block.rest, split.rail);
  if (block === undefined || tail === undefined) return undefined;
  const target = block.target === undefined ? {} : { target: block.target };
  return { space: split.space, ...destination.address, ...target, ...tail };
}

function readDestination(
  route: string | undefined,
  tokens: readonly string[],
): { readonly address: CallAddress; readonly rest: readonly string[] } | undefined {
  if (route === Route.Inst) {
    const destination = WITH_INSTANCE.read(tokens.slice(0, 3));
    return destination === undefined ? undefined : { address: { route, ...destination }, rest: tokens.slice(3) };
  }
  if (route !== Route.One && route !== Route.All) return undefined;
  const destination = WITHOUT_INSTANCE.read(tokens.slice(0, 2));
  return destination === undefined ? undefined : { address: { route, ...destination }, rest: tokens.slice(2) };
}
