/** Puts nats-server into the package, so that a tarball works without a download on the platform that packed it. */
import { cpSync } from "node:fs";
import { join } from "node:path";
import { BUNDLED_BROKER, brokerVersion } from "../../launcher/broker/binary.ts";
import { ensureBroker } from "../../launcher/broker/install.ts";
import { toCotalError } from "../../shared/core/contract/errors.ts";

/** Returns the broker's licence notice. Exits if there is no broker. */
export async function bundleBroker(dir: string): Promise<string> {
  try {
    // A binary on PATH has not been verified, and may be a wrapper that works only on this machine.
    const broker = await ensureBroker({ ...process.env, PATH: "" }, console.error);
    const version = await brokerVersion(broker);
    cpSync(broker.path, join(dir, BUNDLED_BROKER), { dereference: true });
    console.error(`The package includes nats-server ${version} from ${broker.path}.`);
    return `nats-server ${version} (Apache-2.0)

Copyright The NATS Authors. The licence's text is in this package's LICENSE file.
Source and dependencies: https://github.com/nats-io/nats-server/tree/v${version}
`;
  } catch (thrown) {
    console.error(`Cannot include nats-server in the package: ${toCotalError(thrown).message}`);
    console.error("Set COTAL_BROKER_MIRROR to a mirror of its releases, or NATS_SERVER_BIN to a binary.");
    return process.exit(1);
  }
}
