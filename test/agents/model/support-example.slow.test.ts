/** The support example's writer, a model agent whose tools are the order service's commands. */
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ORDERS } from "../../../examples/support-triage/orders/service.mts";
import { fromSecret } from "../../../shared/local/signed-in.ts";
import { hostEndpoint } from "../../../shared/sdk/endpoint/index.ts";
import { type Session, connect } from "../../../shared/sdk/index.ts";
import { type StandIn, startModel } from "../../support/models/stand-in.ts";
import { withDaemons } from "../../support/programs/cli.ts";
import { type LocalSpace, createLocalSpace } from "../../support/spaces/local-space.ts";

const EXAMPLE = "examples/support-triage";

let space: LocalSpace;
let staff: Session;
let model: StandIn;

/** Copies the example, so that `cotal` is the source and not a build. The policy agent is scripted. */
function copyExample(folder: string): void {
  cpSync(EXAMPLE, folder, { recursive: true, filter: (path) => !path.includes("node_modules") });
  const cotal = join(folder, "node_modules", "cotal");
  mkdirSync(cotal, { recursive: true });
  writeFileSync(join(cotal, "package.json"), '{"type":"module","exports":"./index.js"}');
  writeFileSync(join(cotal, "index.js"), `export * from ${JSON.stringify(resolve("exports/source/client.ts"))};`);
  const team = readFileSync(join(folder, "cotal.yaml"), "utf8");
  const scriptedPolicy = team.replace(/agent: a2a\n.*url: .*/, "agent: scripted");
  writeFileSync(join(folder, "cotal.yaml"), scriptedPolicy.replace(/ *testRequest: .*|^publications:[^]*/gm, ""));
}

beforeAll(async () => {
  model = await startModel(() => "");
  space = await createLocalSpace();
  copyExample(space.root);
  const file = join(space.root, "model.yaml");
  writeFileSync(
    file,
    readFileSync(file, "utf8").replace("${MODEL_NAME}", "scripted").replace("${MODEL_URL}", model.url),
  );
  await space.up([withDaemons("manager")], { COTAL_MANAGER_WORKSPACE: space.root });
  const team = (file: string, ...args: string[]) => space.json("team", "--file", join(space.root, file), ...args);
  const secretOf = async (actor: string) => fromSecret(String((await team("cotal.yaml", "secret", actor))[0]["file"]));
  await team("cotal.yaml", "up", "--actors-only");
  const orders = await hostEndpoint(await secretOf("orders"), ORDERS);
  space.defer(() => orders.drain());
  await team("model.yaml", "up");
  await team("cotal.yaml", "up");
  staff = await connect(await secretOf("staff"));
  space.defer(() => staff.close());
}, 180_000);
afterAll(async () => {
  model.stop();
  await space.stop();
});

const ask = async (role: string, text: string) => (await staff.request({ role }, text)).result();

test.each([
  [{ order: 17 }, '{"status":"on its way"}'],
  [{ order: 99 }, "there is no order 99"],
  [{ order: "17" }, "invalid: /order must be integer"],
])("the model looks up %o without an approval, and cannot refund", async (args, result) => {
  model.script = ({ results }) => results[0] ?? { calls: [["look-up", args]] };
  expect((await ask("writer", "Where is it?")).text).toContain(result);
  const { tools, body } = model.calls.at(-1);
  expect(tools).toEqual(["look-up", "ask_user"]);
  expect(body.tools[0].function.parameters).toMatchObject({ properties: { order: { type: "integer" } } });
});

test("the lead has the model write its reply from the facts", async () => {
  model.script = () => "It is coming.";
  expect(await ask("lead", "Where is order 17?")).toMatchObject({ state: "answered", text: "It is coming." });
  expect(model.calls.at(-1).question).toMatch(/^Order 17 is on its way[^]*The customer writes: Where is order 17\?$/);
});

test("without the rule, a command that writes waits for an approval", async () => {
  const file = join(space.root, "model.yaml");
  writeFileSync(file, readFileSync(file, "utf8").replace(/ *permissionRules:.*/, ""));
  await space.json("team", "--file", file, "up");
  model.script = ({ results }) => results[0] ?? { calls: [["refund", { order: 18 }]] };
  const request = await staff.request({ role: "writer" }, "Refund 18.");
  await expect.poll(() => space.json("approvals"), { timeout: 30_000 }).toHaveLength(1);
  const [approval] = await space.json("approvals");
  expect(JSON.stringify(approval)).toContain("of the service");
  expect((await staff.endpoints.call("com.example.orders", "look-up", { order: 18 })).data).toEqual({
    status: "delivered",
  });
  await space.json("approve", String(approval["id"]));
  expect((await request.result()).text).toBe('{"status":"refunded"}');
});
