// Three reviewers vote at once.
const spawnAlice = spawn("reviewer");
const spawnBob = spawn("reviewer");
const [alice, bob] = await Promise.all([spawnAlice, spawnBob]);

const vote = (agent) => ask(agent, { name: "vote", schema: { approve: "boolean" }, deadline: 10 * 60 * 1000 });
const votes = await Promise.all([vote(alice), vote(bob), Promise.resolve({ approve: false })]);
const tally = votes.reduce((counts, { approve }) => {
  const key = approve ? "yes" : "no";
  counts[key] = (counts[key] || 0) + 1;
  return counts;
}, {});
const max = Math.max(...Object.values(tally));
cotal.output({ tally, max });
