import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { signedIn } from "../../shared/local/signed-in.ts";
import { type LocalSpace, createLocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";

const signIn = ({ sessions, state }: LocalSpace, actor: string) =>
  sessions.own({ credentials: signedIn({ actor, state }) });

test("a restore keeps a request's result, its key, and the open requests of its thread", async () => {
  const [original, restored] = [await startLocalSpace(), await createLocalSpace()];
  onTestFinished(async () => {
    await Promise.all([original.stop(), restored.stop()]);
  });
  const ask = (session, text: string) => session.request({ agent: "bob" }, text, { thread: "t", idempotencyKey: text });
  const [alice, bob] = [await signIn(original, "alice"), await signIn(original, "bob")];
  bob.onRequest(({ text }) => `${text} before`);
  await (await ask(alice, "answered")).result();
  await bob.drain();
  await ask(alice, "sent");
  await ask(alice, "queued");

  const backup = join(original.root, "backup");
  await original.json("backup", "main", backup);
  await restored.json("restore", backup, "--port", String(restored.port));
  await restored.up();

  const handled: string[] = [];
  (await signIn(restored, "bob")).onRequest(({ text }) => (handled.push(text), `${text} after`));
  const again = await signIn(restored, "alice");
  const texts = [];
  for (const text of ["queued", "sent", "answered"]) texts.push((await (await ask(again, text)).result()).text);
  expect(texts).toEqual(["queued after", "sent after", "answered before"]);
  expect(handled).toEqual(["sent", "queued"]);
});
