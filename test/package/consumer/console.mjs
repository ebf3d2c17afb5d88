// Starts `cotal console`, signs in with its link, and prints the script's content type and the actor.
import { spawn } from "node:child_process";
import { once } from "node:events";

/** @param {Response} response */
const field = async (response, name) => new RegExp(`"${name}":"(.*?)"`).exec(await response.text())?.[1];

const command = spawn("node_modules/.bin/cotal", ["console", "--json"], { stdio: ["ignore", "pipe", "inherit"] });
try {
  const [link] = /http[^"]+/.exec(String(await once(command.stdout, "data")));
  const { origin, hash } = new URL(String(link));
  const post = (name, body, headers = {}) =>
    fetch(`${origin}/api/${name}`, {
      method: "POST",
      body: JSON.stringify(body),
      headers: { origin, "content-type": "application/json", ...headers },
    });
  const [script] = /\/[\w-]+\.js/.exec(await (await fetch(origin)).text());
  console.log((await fetch(origin + script)).headers.get("content-type"));
  const redeemed = await post("redeem", { token: hash.replace("#link=", "") });
  const headers = { cookie: redeemed.headers.get("set-cookie"), "x-console-key": await field(redeemed, "key") };
  console.log(await field(await post("me", {}, headers), "actor"));
} finally {
  command.kill();
}
