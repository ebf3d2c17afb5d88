/** The manager only validates this setting. The container's firewall, `launcher/container/task-firewall.ts`, applies it. */
import { z } from "zod";
import { setting } from "../../shared/daemon/process/config.ts";
import { list } from "../../shared/daemon/process/settings.ts";

const Network = z.union(
  [z.ipv4(), z.cidrv4(), z.ipv6(), z.cidrv6()],
  "expected addresses such as 10.1.2.3 or 10.1.0.0/16",
);

export const UNTRUSTED_NETWORKS = setting<string[] | undefined>({
  env: "COTAL_MANAGER_UNTRUSTED_NETWORKS",
  schema: list.pipe(z.array(Network)).optional(),
  doc: "Under Compose: the private addresses and networks that the code of someone else's pull request may reach, such as your package registry or proxy.",
  example: "10.1.2.3,172.20.0.0/16",
});
