/** Rotates the keys of a test space's broker, and checks which keys it accepts. */
import { join } from "node:path";
import { execa } from "execa";
import { expect } from "vitest";
import { nowSeconds } from "../../../shared/core/keys/lifetimes.ts";
import { type BrokerTrust, ensureBrokerTrust, systemCredential } from "../../../services/trust/broker-trust.ts";
import { connectSystem, pushAccount } from "../../../services/trust/system-account.ts";
import { systemJwt } from "../../../services/trust/account-jwts.ts";
import { newKey } from "../../../shared/core/keys/keys.ts";
import { runTrust, sourceFile } from "../../support/programs/programs.ts";
import type { TestSpace } from "../../support/spaces/space.ts";

/** Restarts the broker with the configuration that the state directory now calls for. */
export async function restartBroker({ state, broker }: TestSpace): Promise<void> {
  await broker.kill();
  await runTrust(state, "init", ["--host", "127.0.0.1", "--port", String(broker.port)]);
  await broker.restart();
}

/** Runs a trust command and kills it just before that file write. Returns false if it had fewer writes. */
export async function killBeforeWrite({ state, url }: TestSpace, command: string, write: number): Promise<boolean> {
  const preload = `--import=${join(import.meta.dirname, "../../support/faults/dying-writes.ts")}`;
  const args = [preload, sourceFile("services/trust/main"), command, "--state", state, "--server", url];
  const env = { COTAL_TEST_WRITES: String(write), COTAL_TEST_STRIKE: "before" };
  const { signal, stdout } = await execa(process.execPath, args, { env, reject: false });
  expect(stdout).not.toContain('"error"');
  return signal === "SIGKILL";
}

/** Tries each of these keys against the broker. */
export async function acceptedKeys(state: string, url: string, keys: BrokerTrust) {
  const logIn = async (trust: BrokerTrust) => connectSystem(url, await systemCredential(trust, nowSeconds()), 1);
  const isAccepted = (trust: BrokerTrust): Promise<boolean> =>
    logIn(trust).then(
      (connection) => connection.close().then(() => true),
      (error: unknown) => {
        expect(error).toMatchObject({ code: "unauthenticated" });
        return false;
      },
    );
  // The broker stores any account, and checks its issuer when a user logs in.
  const probe = { ...keys, system: newKey("account") };
  const admin = await logIn(await ensureBrokerTrust(state));
  await pushAccount(admin, probe.system.publicKey, await systemJwt(keys.operator, probe.system, keys.systemSigner));
  await admin.close();
  return {
    operator: await isAccepted(probe),
    systemSigner: await isAccepted(keys),
    systemIdentity: await isAccepted({ ...keys, systemSigner: keys.system }),
  };
}

export const NO_KEY = { operator: false, systemSigner: false, systemIdentity: false };
