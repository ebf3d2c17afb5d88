/** Answers the requests of the role `triage` until SIGTERM, and prints each one's text. Argument: SERVER. */
import { once } from "node:events";
import { connect } from "cotal";
import { signedIn } from "cotal/signed-in";

const credentials = signedIn({ actor: "holder" });
const session = await connect({ servers: [process.argv[2]], credentials, role: "triage" });
const conversations = new Map();

session.onRequest(
  async ({ text, schema, files, conversation, write, signal }) => {
    console.log(text);
    if (text === "fail") throw new Error("out of stock");
    if (text === "ask") return { state: "needs-input", text: "Which order?" };
    if (schema !== undefined) return { value: { urgent: true } };
    if (text === "hold") {
      write("working");
      await once(signal, "abort");
      console.log("interrupted");
    }
    conversations.set(conversation, [...(conversations.get(conversation) ?? []), text]);
    const copies = files.map((file) => ({ name: `copy-of-${file.name}`, content: session.files.download(file) }));
    return { text: conversations.get(conversation).join(" "), files: copies };
  },
  { concurrency: 4 },
);
await once(process, "SIGTERM");
await session.drain();
