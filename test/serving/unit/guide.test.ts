/** The byte layouts in the guide are those of the codec. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { decode } from "../../../shared/serving/contract/codec.ts";
import { Proof, Read, Send, sha256 } from "../../../shared/serving/rows/records.ts";

const guide = readFileSync(new URL("../../../docs/reference/serving.md", import.meta.url), "utf8");

/** Joins the example column of the table that describes a record. */
function exampleOf(record: string): Buffer {
  const table = guide.split("\n\n").find((text) => text.includes(`| ${record} | tag |`)) ?? "";
  return Buffer.from([...table.matchAll(/`(\w+)` \|$/gm)].map(([, hex]) => hex).join(""), "hex");
}

test("the guide's examples decode to the values that it states", () => {
  const [caller, ingress] = [{ realm: "main", principal: 10, epoch: 1 }, 1_099_511_627_781];
  const command = {
    kind: "submit",
    operation: 4711,
    codec: 1,
    revision: 1,
    payload: Buffer.from("9fceb02").toString("hex"),
  };
  expect(decode(Send, exampleOf("Send"))).toMatchObject({ ...caller, ingress, service: 1, sequence: 7, command });
  expect(decode(Read, exampleOf("Read"))).toEqual({ service: 1, query: { kind: "result", operation: 4711 } });
  expect(decode(Proof, exampleOf("Proof"))).toMatchObject({
    ...caller,
    role: "caller",
    audience: ingress,
    readDigest: sha256(exampleOf("Read")),
  });
});
