// Waits for CI, asks a person, and deploys to 5% of traffic. After an hour it deploys to the rest, unless someone
// posts "rollback" in #releases at any time from the start of the run, or a step fails. com.example.ci and
// com.example.deploy stand for your own endpoints.
//
//   cotal run simulate release.js --input '{"version":"1.4.0"}' --script @release.answers.json

const version = cotal.input?.version;
assert(typeof version === "string", 'the input needs a version, such as {"version":"1.4.0"}');

const retry = { attempts: 5, backoff: "10s" };
const announce = (text) => cotal.post("releases", `${version}: ${text}`, { name: "announce" });
const setTraffic = (percent) =>
  cotal.call("com.example.deploy", "set-traffic", { version, percent }, { name: "set-traffic", retry });

async function rollOut() {
  try {
    await setTraffic(5);
    await announce("live for 5% of traffic");
    // `since` also finds an objection that was posted during the earlier steps.
    const objection = await wait(message("releases", { matches: "rollback" }), {
      name: "objection",
      timeout: "1h",
      since: "start",
    });
    assert(objection === null, `${objection?.from} objected`);
    await setTraffic(100);
    return "released";
  } catch (error) {
    await setTraffic(0);
    return `rolled back (${error.message})`;
  }
}

const build = await waitUntil(() => cotal.call("com.example.ci", "status", { version }, { name: "ci-status", retry }), {
  name: "build",
  every: "1m",
  deadline: "2h",
  terminal: (status) => status.state !== "running",
});
assert(build.state === "passed", `the build of ${version} did not pass`);

const decision = await checkpoint("deploy", `CI passed. Deploy ${version}?`, { timeout: "1d", onExpiry: "proceed" });
const outcome = decision.value?.approved ? await rollOut() : "not approved";

await announce(outcome);
cotal.output({ version, outcome });
