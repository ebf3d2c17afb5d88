/**
 * `npm run test:kubernetes`: runs the Helm chart's pods on one Kubernetes node, in private Linux namespaces. It is not
 * part of CI. With arguments, such as `bash`, it runs them next to the node instead of the checks.
 * See docs/operate/kubernetes.md.
 */
import {
  existsSync,
  globSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  rmdirSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { execa } from "execa";
import { parse, stringify } from "yaml";
import { cannotRun, folderOf, requirePrograms } from "./helm/programs.ts";
import { eventually } from "./kubernetes/shell.ts";
import { findDocker } from "./test/docker.ts";

const ROOT = join(import.meta.dirname, "..");
const IMAGE = "cotal-test-kubernetes:local";
const PAUSE_IMAGE = "cotal-test-pause:local";
/** A process that ignores SIGCHLD leaves no zombies, which is all that the chart needs of a pause container. */
const PAUSE_DOCKERFILE = `FROM ${IMAGE}\nUSER 65535\nENTRYPOINT ["env", "--ignore-signal=CHLD", "sleep", "infinity"]\nCMD []`;
const NAMESPACES = ["--net", "--mount", "--uts", "--ipc", "--pid", "--kill-child", "--mount-proc"];

type Values = { readonly broker: { readonly image?: string } };
const chartValues = (file: string): Values =>
  parse(readFileSync(join(ROOT, "deploy/helm/cotal", file), "utf8")) as Values;

const interrupted = new AbortController();
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => interrupted.abort());
// unshare ignores SIGTERM.
const run = execa({ cwd: ROOT, cancelSignal: interrupted.signal, killSignal: "SIGKILL" });

async function saveImages(file: string, brokerImage: string): Promise<void> {
  await run("docker", ["build", "--quiet", "--tag", IMAGE, "."]);
  await run("docker", ["build", "--quiet", "--tag", PAUSE_IMAGE, "-"], { input: PAUSE_DOCKERFILE });
  await run("docker", ["image", "inspect", brokerImage]).catch(() => run("docker", ["pull", brokerImage]));
  await run("docker", ["save", "--output", file, IMAGE, PAUSE_IMAGE, brokerImage]);
}

/** Makes the folder look like the checkout in which the manual's commands are run. */
function writeCheckout(folder: string, brokerImage: string): void {
  const small = chartValues("values-small.yaml");
  const values = { ...small, image: IMAGE, auth: { devIssuer: true }, broker: { ...small.broker, image: brokerImage } };
  writeFileSync(join(folder, "my-values.yaml"), stringify(values));
  symlinkSync(join(ROOT, "deploy"), join(folder, "deploy"));
}

/** The containers' control groups are all that outlives the namespaces. */
async function removeControlGroups(folder: string): Promise<void> {
  const records = globSync("var/lib/containerd/io.containerd.grpc.v1.cri/{containers,sandboxes}/*", { cwd: folder });
  const ids = new Set(records.map((path) => basename(path)));
  const groups = globSync("/sys/fs/cgroup/{,*/}k8s.io/*").filter((path) => ids.has(basename(path)));
  // After an interruption, their processes may still be exiting.
  for (const group of groups) await eventually(() => existsSync(group) && rmdirSync(group));
  for (const parent of new Set(groups.map((group) => dirname(group)))) {
    if (existsSync(parent) && globSync("*/cgroup.procs", { cwd: parent }).length === 0) rmdirSync(parent);
  }
}

requirePrograms([
  "helm",
  "kubectl",
  "kube-apiserver",
  "kube-controller-manager",
  "kube-scheduler",
  "kubelet",
  "kube-proxy",
  "etcd",
  "coredns",
  "openssl",
  "containerd",
  "ctr",
  "runc",
  "ip",
  "iptables",
  "unshare",
  "host-local",
]);
if (process.getuid?.() !== 0) cannotRun("the node needs root");
const docker = findDocker(ROOT);
if (docker.kind !== "ready") cannotRun(`Docker is needed to build the images, but ${docker.reason}`);

const folder = mkdtempSync(join(tmpdir(), "cotal-kubernetes-"));
try {
  const brokerImage = process.env["COTAL_BROKER_IMAGE"] ?? chartValues("values.yaml").broker.image ?? "";
  await saveImages(join(folder, "images.tar"), brokerImage);
  writeCheckout(folder, brokerImage);
  const script = (name: string): string => join(import.meta.dirname, "kubernetes", name);
  const command = process.argv.length > 2 ? process.argv.slice(2) : [process.execPath, script("checks.ts")];
  const { exitCode } = await run("unshare", [...NAMESPACES, "bash", script("node.sh"), folder, ...command], {
    // Without the user's Kubernetes, Cotal or proxy settings.
    extendEnv: false,
    env: { PATH: process.env["PATH"], PAUSE_IMAGE, CNI_FOLDER: folderOf("host-local") },
    stdio: "inherit",
    reject: false,
  });
  process.exitCode = exitCode ?? 1;
} finally {
  await removeControlGroups(folder);
  rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
}
