/** The OpenAPI document of the token exchange, against a running auth service. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Ajv2020 } from "ajv/dist/2020.js";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";

type Body = { content: Record<string, { schema: object }> };
type Operation = { security?: object[]; requestBody?: Body; responses: Record<string, Body> };
type Document = {
  paths: Record<string, Record<string, Operation>>;
  components: { securitySchemes: { accessSecret: { name: string } } };
};

const readJson = (...path: string[]): unknown => JSON.parse(readFileSync(join(...path), "utf8"));
const { paths, components } = readJson(import.meta.dirname, "../../docs/reference/exchange-openapi.json") as Document;
const fits = (body: Body | undefined, value: unknown): boolean =>
  body !== undefined &&
  new Ajv2020({ strict: false }).validate({ ...body.content["application/json"]?.schema, components }, value);

/** `test/user-services/http-routes.slow.test.ts` checks their responses. */
const SERVICE_ROUTES = ["/service-endpoint-host", "/service-endpoint-authority"];

let space: LocalSpace;
let exchangeFile: { url: string; capability: string };
beforeAll(async () => {
  space = await startLocalSpace();
  exchangeFile = readJson(space.state, "run", "exchange-main.json") as typeof exchangeFile;
});
afterAll(() => space.stop());

/** Sends a request with the documented method, and checks the response against the documented one for its status. */
async function expectDocumented(path: string, status: number, body?: object, capability?: string) {
  const [method, operation] = Object.entries(paths[path] ?? {})[0] ?? [];
  const headers = {
    ...(body && { "content-type": "application/json" }),
    ...(capability && { [components.securitySchemes.accessSecret.name]: capability }),
  };
  const response = await fetch(exchangeFile.url + path, {
    method: String(method),
    headers,
    body: JSON.stringify(body),
  });
  const reply = (await response.json()) as Record<string, unknown>;
  const documented = operation?.responses[status] ?? operation?.responses["default"];
  expect([path, response.status, fits(documented, reply), fits(documented, [])]).toEqual([path, status, true, false]);
  return reply;
}

test("each documented route answers as documented", async () => {
  const { idToken } = await expectDocumented("/dev/token", 200, undefined, exchangeFile.capability);
  const person = { space: "main", actor: "scout", idToken };
  const { bearer, owner } = await expectDocumented("/exchange", 200, person, exchangeFile.capability);
  space.issued(String(bearer), "main");
  const agent = { space: "main", actor: "nobody", owner, secret: "wrong" };
  const extra = { ...person, owner };
  await expectDocumented("/exchange", 400, extra, exchangeFile.capability);
  await expectDocumented("/exchange", 401, person);
  await expectDocumented("/dev/token", 401);
  await expectDocumented("/agent/exchange", 401, agent);
  await expectDocumented("/agent/exchange", 400, person);
  await expectDocumented("/sign-in", 200);
  await expectDocumented("/jwks", 200);
  expect(Object.keys(paths)).toEqual([
    "/exchange",
    "/agent/exchange",
    "/dev/token",
    "/sign-in",
    "/jwks",
    ...SERVICE_ROUTES,
  ]);

  const accepted = (path: string) =>
    [person, agent, extra].map((body) => fits(paths[path]?.["post"]?.requestBody, body));
  expect(accepted("/exchange")).toEqual([true, true, false]);
  expect(accepted("/agent/exchange")).toEqual([false, true, false]);
});
