import { describeBehaviours } from "../agents/behaviours.ts";

describeBehaviours("qwen");
