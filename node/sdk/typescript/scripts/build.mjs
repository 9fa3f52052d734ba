// Builds the package as an ES module in `dist`, and as CommonJS in `dist/cjs`. Usage: npm pack

import { execSync } from "node:child_process";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";

rmSync("dist", { recursive: true, force: true });
execSync("tsc", { stdio: "inherit" });
execSync("tsc --module commonjs --outDir dist/cjs --noCheck --declaration false", { stdio: "inherit" });
writeFileSync("dist/cjs/package.json", '{ "type": "commonjs", "sideEffects": false }\n');

for (const file of readdirSync("dist", { recursive: true }).filter((name) => name.endsWith(".d.ts"))) {
  // `#private` would make the classes of the two builds incompatible, and is an error with tsc's default target.
  const types = readFileSync(`dist/${file}`, "utf8").replace(/^ *#private;\r?\n/gm, "");
  for (const folder of ["dist", "dist/cjs"]) writeFileSync(`${folder}/${file}`, types);
}
