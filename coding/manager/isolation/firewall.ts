/** Says whether the firewall rules that confine tasks are missing. */
import type { Problem } from "../forge/remotes.ts";

const NO_FIREWALL: Problem = {
  message: "its firewall rules could not be loaded, so tasks can reach Prometheus and other managers",
  next: "read the start of its log; it needs the capability NET_ADMIN and a kernel with nftables",
};

/** The variable comes from the container's `start-manager.sh`. */
export const lacksFirewall = (): boolean => process.env["TASK_FIREWALL_FAILED"] !== undefined;

export const firewallProblems = (): Problem[] => (lacksFirewall() ? [NO_FIREWALL] : []);
