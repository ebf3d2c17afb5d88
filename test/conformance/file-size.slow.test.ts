import { expect, onTestFinished, test } from "vitest";
import { take } from "../support/spaces/sessions.ts";
import { startMembers } from "./support/members.ts";

test("W5.08 a fractional size cannot be sent, but a whole one is received, as is any valid extension", async () => {
  const space = await startMembers({ auth: "static" });
  onTestFinished(() => space.stop());
  const [ann, bob] = [await space.sdk("ann"), await space.sdk("bob")];
  const file = { kind: "artifact", name: "a", mediaType: "text/plain", digest: `sha256:${"0".repeat(64)}`, size: 1.5 };
  const refusal = { code: "bad-request", message: "parts[0].size must be an integer" };
  await expect(ann.dm(bob.me.id, [file])).rejects.toMatchObject(refusal);
  await expect(ann.request({ agent: bob.me.id }, [file])).rejects.toMatchObject(refusal);

  const parts = [{ ...file, size: 2 }, { kind: "Com.Acme.Snapshot" }, { kind: "3m.scan" }];
  await ann.dm(bob.me.id, parts);
  await bob.listen();
  expect(await take(bob, 1)).toMatchObject([{ parts }]);
});
