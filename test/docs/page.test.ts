import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { blocksOf, isShown, printsOf, stepsOf } from "./page.ts";

const test = suite("docs/page");

const stepsIn = (text: string) => stepsOf({ language: "sh", line: 1, text });

test("a page consists of prose and fenced blocks", () => {
  const page = "# Title\n\n```sh\necho a\necho b\n```\n\ntext\n\n```\ndiagram\n```\n";
  assert.equal(blocksOf(page), [
    { language: "sh", line: 4, text: "echo a\necho b" },
    { language: "", line: 11, text: "diagram" },
  ]);
});

test("a comment directly below a command is its output", () => {
  assert.equal(stepsIn("echo a\n# a\n#\n# …\necho b"), [
    { line: 1, text: "echo a", output: "a\n\n…", exitCodes: [] },
    { line: 5, text: "echo b", output: null, exitCodes: [] },
  ]);
});

test("a comment at the start of a block, after an empty line or behind a command is prose", () => {
  assert.equal(stepsIn("# one\necho a   # prose\n\n# two\necho b"), [
    { line: 2, text: "echo a   # prose", output: null, exitCodes: [] },
    { line: 5, text: "echo b", output: null, exitCodes: [] },
  ]);
});

test("a command that must fail names its exit code", () => {
  assert.equal(stepsIn("false   # exit code 1\n# nothing"), [
    { line: 1, text: "false   # exit code 1", output: "nothing", exitCodes: [1] },
  ]);
});

test("a program names what it prints", () => {
  assert.is(printsOf("console.log(a);   // prints 1\n// prose\nconsole.log(b); // prints 2"), "1\n2");
});

test("output matches except for white space, and for what the page leaves out", () => {
  assert.ok(isShown('{ "a": 1,\n  "b": 2 }\n', '{"a":1,"b":2}'));
  assert.ok(isShown('{"a":1,"b":2}', '{"a":1,…}'));
  assert.not.ok(isShown('{"a":1,"b":2}', '{"a":1}'));
  assert.not.ok(isShown('{"a":1}', '{"a":2}'));
  assert.not.ok(isShown("aXb", "a.b"));
});

test.run();
