// Give a slow job five seconds.
const timeout = (ms) => new Promise((_, reject) => setTimeout(() => reject(new Error(`timed out after ${ms} ms`)), ms));

const work = async (ms) => {
  await sleep(ms);
  return "finished";
};

const outcomes = [];
for (const ms of [1000, 60_000]) {
  const outcome = await Promise.race([work(ms), timeout(5000)]).catch((e) => e.message);
  outcomes.push(outcome);
}
cotal.output(outcomes);
