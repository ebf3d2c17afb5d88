/** Mapping of broker errors to Cotal codes and outcomes. */
import {
  AuthorizationError,
  ClosedConnectionError,
  InvalidSubjectError,
  NoRespondersError,
  RequestError,
  TimeoutError,
  UserAuthenticationExpiredError,
} from "@nats-io/transport-node";
import { describe, expect, test } from "vitest";
import { parseApiResponse } from "../../../shared/core/broker/api.ts";
import { ApiCode, apiNumber, fromApi, fromNats, isCode, isUnknownOutcome } from "../../../shared/core/broker/errors.ts";
import { MIN_BROKER_VERSION, assertBrokerVersion } from "../../../shared/core/broker/connection/minimum-version.ts";
import { CotalError } from "../../../shared/core/contract/errors.ts";
import { refusal } from "../../support/refusal.ts";

describe("JetStream refusals", () => {
  test.each([
    [10071, 400, "conflict"],
    [10037, 404, "not-found"],
    [10059, 404, "not-found"],
    [10058, 400, "already-exists"],
    [10148, 400, "already-exists"],
    [10077, 503, "resource-exhausted"],
    [10023, 503, "resource-exhausted"],
    [10054, 400, "bad-request"],
    [10110, 500, "failed-precondition"],
    [10039, 503, "unavailable"],
    [10008, 503, "unavailable"],
  ])("error %i maps to %s %s and not-executed, regardless of its text", (number, status, code) => {
    const error = fromApi({ code: status, err_code: number, description: "words that change" }, "try");
    expect(error).toMatchObject({ code, outcome: "not-executed" });
    expect(apiNumber(error)).toBe(number);
  });

  test.each([
    [400, "bad-request"],
    [404, "not-found"],
    [409, "conflict"],
    [413, "resource-exhausted"],
    [503, "unavailable"],
    [500, "internal"],
  ])("an unknown error maps by status %i: %s", (status, code) => {
    expect(fromApi({ code: status, err_code: 1, description: "?" }, "try").code).toBe(code);
  });

  test("a failed compare-and-set does not reveal the current sequence", () => {
    const error = fromApi(
      { code: 400, err_code: ApiCode.WrongLastSequence, description: "wrong last sequence: 4711" },
      "x",
    );
    expect(JSON.stringify([error.message, error.details, error.next])).not.toContain("4711");
  });

  test("a non-object response is internal with an unknown outcome", () => {
    for (const text of ["", "no", "[]", "null", '"x"', "{"]) {
      const error = refusal(() => parseApiResponse(new TextEncoder().encode(text), "ask"));
      expect(error).toMatchObject({ code: "internal", outcome: "unknown" });
    }
    expect(parseApiResponse(new TextEncoder().encode('{"seq":1}'), "ask")).toEqual({ seq: 1 });
    const refused = refusal(() => parseApiResponse(new TextEncoder().encode('{"error":{}}'), "ask"));
    expect(refused).toMatchObject({ code: "internal", outcome: "not-executed" });
  });
});

describe("errors of the client library and of sockets", () => {
  const socket = (code: string): Error => Object.assign(new Error("text"), { code });

  test.each([
    ["a timeout", new TimeoutError(), "deadline-exceeded", "unknown"],
    ["no responders", new NoRespondersError("x"), "unavailable", "not-executed"],
    ["a refused login", new AuthorizationError("x"), "unauthenticated", "not-executed"],
    ["an expired login", new UserAuthenticationExpiredError("x"), "unauthenticated", "not-executed"],
    ["a closed connection", new ClosedConnectionError(), "unavailable", "not-executed"],
    ["an interrupted request", new RequestError("x"), "unavailable", "unknown"],
    ["an invalid subject", new InvalidSubjectError("a b"), "bad-request", "not-executed"],
    ["a refused socket", socket("ECONNREFUSED"), "unavailable", "not-executed"],
    ["an unknown host", socket("ENOTFOUND"), "unavailable", "not-executed"],
    ["a certificate error", socket("UNABLE_TO_VERIFY_LEAF_SIGNATURE"), "failed-precondition", "not-executed"],
    ["another code", socket("EWHATEVER"), "internal", "unknown"],
    ["a generic error", new Error("x"), "internal", "unknown"],
    ["a non-error value", undefined, "internal", "unknown"],
  ])("%s", (_, thrown, code, outcome) => {
    expect(fromNats(thrown)).toMatchObject({ code, outcome });
  });

  test("Cotal errors pass through, and codes are compared by value", () => {
    const ours = new CotalError("conflict", "x", { outcome: "unknown" });
    expect(fromNats(ours)).toBe(ours);
    expect(isCode(ours, "conflict")).toBe(true);
    expect(isCode(ours, "not-found")).toBe(false);
    expect(isCode(new Error("conflict"), "conflict")).toBe(false);
    expect(isUnknownOutcome(ours)).toBe(true);
    expect(isUnknownOutcome(new Error("x"))).toBe(false);
    expect(apiNumber(ours)).toBeUndefined();
    expect(apiNumber(new Error("x"))).toBeUndefined();
  });
});

describe("PH.01 the minimum broker version", () => {
  test("is 2.12", () => {
    expect(MIN_BROKER_VERSION).toEqual([2, 12]);
  });

  test.each(["2.12.0", "2.12.0-RC.1", "2.14.0", "v2.13.1", "3.0.0", "2.100.0"])("PH.01: %s passes", (version) => {
    expect(() => assertBrokerVersion(version)).not.toThrow();
  });

  test.each(["2.11.99", "2.1.2", "1.99.0", "", "x", "2", "2.", "2.12x", "-2.12.0", "99999.1.0"])(
    "PH.01: %j is refused and says what to do",
    (version) => {
      const error = refusal(() => assertBrokerVersion(version));
      expect(error).toMatchObject({ code: "failed-precondition", outcome: "not-executed" });
      expect(error.next).toContain("upgrade");
    },
  );
});
