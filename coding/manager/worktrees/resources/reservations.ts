/**
 * Stores which checkouts hold resources, under `reservations/` in the data directory.
 *
 * Invariant: a checkout's reservation has `resources` from before its setup starts until its teardown has succeeded.
 */
import { mkdirSync, readFileSync, readdirSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { z } from "zod";
import type { TeamCommand } from "../../../../shared/agents/files/team-commands.ts";
import { Shell } from "../../../setup/shell.ts";
import { digestHex, digestOf } from "../../../../shared/core/contract/canonical.ts";
import { parseJson } from "../../../../shared/core/contract/json.ts";
import type { Log } from "../../../../shared/daemon/process/log.ts";
import { writePrivateInSharedFolder } from "../../../../shared/identity/keys/folder.ts";
import type { Copy } from "../../processes/sandboxes.ts";
import { SandboxRecord, UntrustedRecord } from "../records.ts";
import { PortRanges } from "./ports.ts";
import { Resources, newResourceId } from "./variables.ts";

/** It has all that the teardown needs, because a temporary checkout has no other record. */
const Reservation = z.object({
  v: z.literal(1),
  repository: z.string(),
  path: z.string(),
  sandbox: SandboxRecord.optional(),
  shell: Shell.optional(),
  untrusted: UntrustedRecord.optional(),
  variables: z.record(z.string(), z.string()).optional(),
  /** Whether the directory is deleted together with the reservation. */
  isTemporary: z.boolean(),
  resources: Resources.optional(),
  /**
   * The command as it was before the setup, if it was to run by itself. It runs if `cotal.yaml` no longer has one, as on
   * another branch.
   */
  teardown: z
    .object({ command: z.array(z.string()), env: z.array(z.string()).optional(), timeout: z.number().optional() })
    .optional(),
});
export type Reservation = z.infer<typeof Reservation>;

type Settings = { readonly data: string; readonly root: string; readonly closing: AbortSignal; readonly log: Log };

export class Reservations {
  readonly #directory: string;
  readonly #closing: AbortSignal;
  readonly #findTeardown: () => TeamCommand | undefined;
  readonly #ports: PortRanges;
  readonly #byPath = new Map<string, Reservation>();
  /** Resolves once the ranges of the stored reservations are claimed again. */
  readonly #recovered: Promise<unknown>;

  /** `findTeardown` returns the command `teardown` if that runs by itself. */
  constructor({ data, root, closing, log }: Settings, findTeardown: () => TeamCommand | undefined) {
    this.#directory = resolve(data, "reservations");
    this.#closing = closing;
    this.#findTeardown = findTeardown;
    this.#ports = new PortRanges(root, closing);
    mkdirSync(this.#directory, { recursive: true, mode: 0o700 });
    for (const name of readdirSync(this.#directory).filter((each) => each.endsWith(".json"))) {
      const file = join(this.#directory, name);
      const reservation = Reservation.safeParse(parseJson(readFileSync(file))).data;
      if (reservation === undefined) log.error("Ignoring a file that cannot be parsed", { file });
      else this.#byPath.set(reservation.path, reservation);
    }
    this.#recovered = Promise.all(this.all().map((reservation) => this.#claimAgain(reservation, log)));
  }

  all(): Reservation[] {
    return [...this.#byPath.values()];
  }

  get(path: string): Reservation | undefined {
    return this.#byPath.get(path);
  }

  /** Stores a temporary checkout's settings, so that it is cleaned up even after a crash. */
  saveTemporary(checkout: Copy): void {
    this.#save({ ...this.get(checkout.path), ...settingsOf(checkout), isTemporary: true });
  }

  /** Returns the resources that a checkout holds. If it holds none, it gets its earlier id, and its ports if they are free. */
  async reserve(checkout: Copy): Promise<Resources> {
    await this.#recovered;
    const { resources: held, isTemporary = false } = this.get(checkout.path) ?? {};
    if (held !== undefined) return held;
    const teardown = this.#findTeardown();
    const firstPort = await this.#ports.take(checkout.resources?.firstPort);
    const resources = { id: checkout.resources?.id ?? newResourceId(), firstPort };
    const file = this.#fileOf(checkout.path);
    try {
      this.#ports.link(firstPort, file);
      this.#save({ ...settingsOf(checkout), isTemporary, resources, teardown });
    } catch (thrown) {
      this.#ports.release(firstPort, file);
      throw thrown;
    }
    return resources;
  }

  /** Frees a checkout's resources. The reservation of a temporary one remains until `forget`. */
  async release(reservation: Reservation): Promise<void> {
    await this.#recovered;
    const { path, resources, isTemporary } = reservation;
    if (isTemporary) this.#save({ ...reservation, resources: undefined });
    else this.forget(path);
    if (resources !== undefined) this.#ports.release(resources.firstPort, this.#fileOf(path));
  }

  forget(path: string): void {
    this.#closing.throwIfAborted();
    rmSync(this.#fileOf(path), { force: true });
    this.#byPath.delete(path);
  }

  #save(reservation: Reservation): void {
    this.#closing.throwIfAborted();
    writePrivateInSharedFolder(this.#fileOf(reservation.path), JSON.stringify(reservation));
    this.#byPath.set(reservation.path, reservation);
  }

  #fileOf(path: string): string {
    return join(this.#directory, `${digestHex(digestOf(path))}.json`);
  }

  /** The worktree keeps its ports in any case, because its agents may still be running with them. */
  async #claimAgain({ path, resources }: Reservation, log: Log): Promise<void> {
    if (resources === undefined) return;
    try {
      if (!(await this.#ports.bind(resources.firstPort)))
        log.warn("Another manager may have given out a worktree's ports", { path, port: resources.firstPort });
    } catch (err) {
      if (!this.#closing.aborted) log.warn("Could not claim a worktree's ports", { path, err });
    }
  }
}

function settingsOf({
  repository,
  path,
  sandbox,
  shell,
  untrusted,
  variables,
}: Copy): Omit<Reservation, "isTemporary"> {
  return { v: 1, repository, path, sandbox, shell, untrusted, variables };
}
