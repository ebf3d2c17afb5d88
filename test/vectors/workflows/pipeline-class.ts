enum Stage {
  Build = "build",
  Test = "test",
}
type Report = Partial<Record<Stage, string>>;

class Pipeline {
  private readonly report: Report = {};
  static runs = 0;

  constructor(private agent: unknown, public label = "ci") {}

  async run(stage: Stage): Promise<this> {
    const { status } = await turn(this.agent as any, { name: `${this.label}:${stage}` });
    this.report[stage] = status;
    Pipeline.runs++;
    return this;
  }

  summary(): Report {
    return { ...this.report };
  }
}

const pipeline = new Pipeline(await spawn("coder"));
for (const stage of Object.values(Stage)) await pipeline.run(stage);
cotal.output({ ...pipeline.summary(), runs: Pipeline.runs } satisfies object);
