// Sample profiles. The command line and the clients of all languages must read them alike (PROTOCOL.md, C13).

import { mkdirSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { join, relative } from "node:path";
import { temporaryDirectory } from "./nodes/node-process.ts";

type Content = string | Buffer;

export interface ProfileFolder {
  readonly profile: string;
  /** Returns the path of the file. */
  readonly save: (name: string, content: Content) => string;
}

export function newProfile(): ProfileFolder {
  const profile = join(temporaryDirectory(), "my profile");
  mkdirSync(profile);
  return {
    profile,
    save: (name, content) => {
      writeFileSync(join(profile, name), content);
      return join(profile, name);
    },
  };
}

/** It looks like a comment, a variable, a home directory and an assignment, and is none of them. */
export const tokenName = "my token#1$a~=b";

/** As `add-principal` writes it. */
export const plainProfile = (endpoints: string): string =>
  `LOCKMGR_ENDPOINTS=${endpoints}\nLOCKMGR_CA=ca.pem\nLOCKMGR_TOKEN_FILE=${tokenName}\n`;

/** Each means the same as the plain one. */
export function goodProfiles(endpoints: string, folder: string): Readonly<Record<string, Content>> {
  const plain = plainProfile(endpoints);
  const windows = `\ufeff${plain.replaceAll("\n", "\r\n")}`;
  return {
    "joined from files of Notepad": `\ufeff# ours\r\n${windows.trimEnd()}`,
    "written by PowerShell": Buffer.from(windows, "utf16le"),
    "big-endian, with CR alone": Buffer.from(windows.replaceAll("\n", ""), "utf16le").swap16(),
    "with comments in Latin-1": Buffer.from(`# für\n ; uns\n \n${plain.replaceAll("\n", "\t# für\r\r\n")}`, "latin1"),
    "written for a shell, and corrected below": [
      "LOCKMGR_ENDPOINTS=none\nLOCKMGR_CA=$HOME/ca.pem\nLOCKMGR_CERT=old\nLOCKMGR_CERT= # none\nLOCKMGR_KEY=''",
      ` export LOCKMGR_ENDPOINTS = '${endpoints}' # it's ours`,
      `export\tLOCKMGR_CA="${folder}/ca.pem"  `,
      `LOCKMGR_TOKEN_FILE=~/${relative(homedir(), folder)}/${tokenName}`,
    ].join("\n"),
    "pasted from a document": [
      `\u00a0LOCKMGR_ENDPOINTS\u00a0=\u00a0\u201c${endpoints}\u201d\u00a0`,
      "LOCKMGR_CA=\u2018 ./ca.pem\u00a0\u2019",
      `LOCKMGR_TOKEN_FILE="'${tokenName}'"`,
    ].join("\n"),
  };
}

const badLines = [
  ["lockmgr_secret", "expected NAME=value"],
  ["LOCKMGR_CA: ca.pem", "expected NAME=value"],
  ["set LOCKMGR_CA=ca.pem", "expected NAME=value"],
  ["[default]", "expected NAME=value"],
  ["LOCKMGR_TOKEN=lockmgr_secret", "LOCKMGR_TOKEN: a profile can only set LOCKMGR_ENDPOINTS, LOCKMGR_CA, "],
  ["lockmgr_ca=ca.pem", "a profile can only set"],
  ["NODE_ID=n1", "a profile can only set"],
  ['LOCKMGR_CA="ca.pem', "on one line"],
  ['LOCKMGR_CA="ca".pem', "on one line"],
  ["LOCKMGR_ENDPOINTS=localhost:1,\\", "on one line"],
  ["LOCKMGR_CA=für", "not UTF-8"],
  ['LOCKMGR_CA=ca.pem"', "has a quote"],
  ["LOCKMGR_CA=`pwd`/ca.pem", "has a quote"],
  ['LOCKMGR_CA="ca.pem # ours"', "contains a comment"],
  ["LOCKMGR_CERT=$HOME/a", "no shell has replaced"],
  ["LOCKMGR_KEY=a$(id)", "no shell has replaced"],
  ["LOCKMGR_TOKEN_FILE=%APPDATA%\\token", "no shell has replaced"],
  ["LOCKMGR_CA=~other/ca.pem", "another user"],
] as const;

/** Each with its error, which repeats no secret. */
export const badProfiles = (endpoints: string): readonly (readonly [Content, RegExp])[] => [
  ["", /contains no settings|does not set LOCKMGR_ENDPOINTS/],
  ["LOCKMGR_CA=ca.pem", /does not set LOCKMGR_ENDPOINTS/],
  [`${plainProfile(endpoints)}LOCKMGR_ENDPOINTS=`, /does not set LOCKMGR_ENDPOINTS/],
  [Buffer.from(plainProfile(endpoints), "utf16le"), /line 1: not UTF-8/],
  ...badLines.map(([line, cause]): [Content, RegExp] => [
    Buffer.from(`LOCKMGR_ENDPOINTS=${endpoints}\r\r\n\r\n${line}\r\n`, "latin1"),
    new RegExp(`^(?!.*lockmgr_secret).*lockmgr\\.env, line 3: .*${cause}`),
  ]),
];
