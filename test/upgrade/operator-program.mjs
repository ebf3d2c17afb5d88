// Prints the name of a space, which it asks the provisioner for with the operator's credentials file and the SDK.
import { connect } from "cotal";

const [server, file] = process.argv.slice(2);
const session = await connect({ servers: [server], credentials: { kind: "static", file }, presence: false });
const { data } = await session.call("provisioner", "space", {});
console.log(JSON.stringify(data));
await session.close();
