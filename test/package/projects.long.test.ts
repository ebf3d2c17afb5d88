/** Needs `go` and `cargo` on PATH. */
import { testProjects } from "./projects.ts";

testProjects("Go", "Cargo");
