/** A managed SDK program that logs each request, and never answers. After a text that starts with `crash`, it exits. */
import { connect, managedAgent } from "../../shared/sdk/index.ts";

const session = await connect(managedAgent());
session.onRequest(({ text }) => {
  console.log(text);
  if (text.startsWith("crash")) process.exit(1);
  return new Promise(() => undefined);
});
