// A name in a command that a user copies stays one word, whatever it holds.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { test } from "node:test";

// Node would not take a .js file outside a package for a module.
const source = readFileSync(new URL("../page/format.js", import.meta.url), "utf8");
const { quoted } = await import(`data:text/javascript,${encodeURIComponent(source)}`);

test("a shell reads a quoted name as it was", () => {
  for (const name of ["orders", "two words", "it's", "a\\'b", "a\\", "$HOME", "a\t'\\"]) {
    const read = execFileSync("bash", ["-c", `printf '[%s]' ${quoted(name)}`]);
    assert.equal(read.toString(), `[${name}]`);
  }
});

test("no backslash stands within quotes, where fish would take it for an escape", () => {
  assert.equal(quoted("a\\'b"), String.raw`'a'\\''\''b'`);
});
