/** The networks that someone else's code may not reach, in a sandbox or under Compose. */
import { networkInterfaces } from "node:os";

/** This machine, and a cloud's metadata service. */
export const LOCAL = ["0.0.0.0/8", "127.0.0.0/8", "169.254.0.0/16", "::/127", "fe80::/10"];
/** Besides private networks, these are carriers' and VPNs' addresses, Azure's host, multicast, and IPv4 inside IPv6. */
const PRIVATE = [
  "10.0.0.0/8",
  "172.16.0.0/12",
  "192.168.0.0/16",
  "fc00::/7",
  "fec0::/10",
  "100.64.0.0/10",
  "192.0.0.0/24",
  "198.18.0.0/15",
  "168.63.129.16/32",
  "224.0.0.0/3",
  "ff00::/8",
  "::/96",
  "64:ff9b::/32",
  "2002::/16",
];

/** This machine and its neighbours can have public addresses, as is usual with IPv6. */
export function nonPublicNetworks(): string[] {
  const attached = Object.values(networkInterfaces()).flatMap((all = []) => all.flatMap(({ cidr }) => cidr ?? []));
  return [...LOCAL, ...PRIVATE, ...attached];
}
