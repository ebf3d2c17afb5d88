import { testProjects } from "./projects.ts";

testProjects("npm workspaces", "editable Python");
