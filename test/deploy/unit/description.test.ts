/** The stored description, and the arguments that change its machines. */
import { expect, test } from "vitest";
import { checkGrowth } from "../../../cli/deployment/change/machines.ts";
import { readDescription } from "../../../cli/deployment/description.ts";
import { formatRows, readFact, writeFact } from "../../../cli/deployment/docker-facts.ts";
import { baseFiles } from "../../../cli/deployment/generate/generate.ts";
import { readAnswers } from "../../../cli/deployment/setup/answers.ts";
import { checkoutWith } from "../support.ts";

const described = (description: object, overlay = "services: {}\n") =>
  checkoutWith({ "deploy/setup.json": JSON.stringify(description), "compose.generated.yml": overlay });

test("a growth takes effect exactly when the overlay names its cluster", () => {
  const growing = { growth: { number: 1 } };
  expect(readDescription(described(growing)).cluster).toBeUndefined();
  expect(readDescription(described(growing, "x-cotal-cluster: 1\n")).cluster).toEqual({ number: 1 });
});

test("a lost description is not taken for a single broker", () => {
  expect(() => readDescription(described({}, "x-cotal-cluster: 1\n"))).toThrow("does not describe the cluster");
  const state = checkoutWith({ "trust/cluster-number.json": "1" }).root;
  expect(() => readDescription(checkoutWith(), state)).toThrow("does not describe the cluster");
  expect(readDescription(described({ cluster: { number: 1 } }), state).cluster).toEqual({ number: 1 });
});

test("a description without a team has no answers, and may have a byte order mark", () => {
  const checkout = checkoutWith({ "deploy/setup.json": '\uFEFF{\r\n"shared": {"delivery": 2}}\r\n' });
  expect(readDescription(checkout).shared).toEqual({ delivery: 2 });
  expect(readAnswers(checkout)).toBeUndefined();
});

test.each(["", "[]", "{", '{"spaces":{"lab":{"delivery":0}}}', '{"cluster":{"number":1,"machine":[]}}'])(
  "the description %j is refused",
  (text) => {
    expect(() => readDescription(checkoutWith({ "deploy/setup.json": text }))).toThrow("deploy/setup.json is damaged");
  },
);

test("the override file that Compose reads by itself stays in use", () => {
  const override = { "docker-compose.override.yml": "" };
  expect(baseFiles(checkoutWith(override))).toEqual(["docker-compose.yml", "docker-compose.override.yml"]);
  const listed = { ...override, ".env": "COMPOSE_FILE=docker-compose.yml:compose.generated.yml:own.yml\n" };
  expect(baseFiles(checkoutWith(listed))).toEqual(["docker-compose.yml", "own.yml"]);
});

test("a machine is reached over SSH at its address, unless it names an engine", () => {
  const checkout = checkoutWith();
  checkGrowth(checkout, ["10.0.0.1", "10.0.0.2", "10.0.0.3=ssh://admin@three"]);
  expect(readFact(checkout, "new-machines")).toBe("10.0.0.1 \n10.0.0.2 ssh://10.0.0.2\n10.0.0.3 ssh://admin@three\n");
});

test.each(["10.0.0.2", "three.example.com", "127.0.0.3", "10.0.0.3=", "10.0.0.3=ssh://a b"])(
  "the third machine cannot be %j",
  (third) => {
    expect(() => checkGrowth(checkoutWith(), ["10.0.0.1", "10.0.0.2", third])).toThrow(/machine/);
  },
);

test("a list without rows has no line, because a script would take an empty line for a row", () => {
  const checkout = checkoutWith();
  writeFact(checkout, "plan", formatRows([["remove", "broker"]]));
  expect(readFact(checkout, "plan")).toBe("remove broker\n");
  writeFact(checkout, "plan", formatRows([]));
  expect(readFact(checkout, "plan")).toBe("");
});
