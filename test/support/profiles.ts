// Sample profiles. The command line and the clients of all languages must read them alike (PROTOCOL.md, C13).

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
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
    "saved by Notepad": windows.trimEnd(),
    "written by PowerShell": Buffer.from(windows, "utf16le"),
    "with CR alone, and spaces": plain.replaceAll("\n", "  \r \r"),
    "with comments in Latin-1": Buffer.from(`# für\n # uns\n${plain.replaceAll("\n", '\t# "für"\n')}`, "latin1"),
    "in quotes, and corrected below": [
      'LOCKMGR_ENDPOINTS=none\nLOCKMGR_CERT=old\nLOCKMGR_CERT= # none\nLOCKMGR_KEY=""',
      `LOCKMGR_ENDPOINTS="${endpoints}"  # it's ours`,
      `LOCKMGR_CA="${folder}/ca.pem"`,
      `LOCKMGR_TOKEN_FILE="./${tokenName}"`,
    ].join("\n"),
  };
}

const badLines = [
  ["lockmgr_secret", "expected NAME=value"],
  ["LOCKMGR_CA: ca.pem", "expected NAME=value"],
  ["LOCKMGR_CA = ca.pem", "expected NAME=value"],
  ["export LOCKMGR_CA=ca.pem", "remove export"],
  ["exported=ca.pem", "a profile can only set"],
  ["; a comment", "expected NAME=value"],
  ['LOCKMGR_CA="ca.pem', "expected NAME=value"],
  ['LOCKMGR_CA="ca".pem', "expected NAME=value"],
  ['LOCKMGR_CA=ca.pem"', "expected NAME=value"],
  ["LOCKMGR_TOKEN=lockmgr_secret", "a profile can only set LOCKMGR_ENDPOINTS, LOCKMGR_CA, "],
  ["lockmgr_ca=ca.pem", "a profile can only set"],
  ["LOCKMGR_CA=für", "not UTF-8"],
  ["LOCKMGR_CA= ca.pem", "begins with a space"],
  ["LOCKMGR_CA='ca.pem'", "a quote"],
  ["LOCKMGR_CA=`pwd`/ca.pem", "a quote"],
  ["LOCKMGR_CA=~/ca.pem", "~"],
  ['LOCKMGR_CERT="$HOME/a"', "a variable"],
  ["LOCKMGR_TOKEN_FILE=%APPDATA%\\token", "a variable"],
  ["LOCKMGR_CA=/home/$USER/ca.pem", "contains a variable"],
  ["LOCKMGR_CA=/home/$user/ca.pem", "contains a variable"],
  ["LOCKMGR_CA=ca-$STAGE.pem", "contains a variable"],
  // biome-ignore lint/suspicious/noTemplateCurlyInString: a variable of a shell
  ['LOCKMGR_CA="ca-${stage}.pem"', "contains a variable"],
  ["LOCKMGR_CA=ca-$(hostname).pem", "contains a variable"],
  ["LOCKMGR_CA=C:\\Users\\%USERNAME%\\ca.pem", "contains a variable"],
] as const;

/** Each with its error, which repeats no secret. */
export const badProfiles = (endpoints: string): readonly (readonly [Content, RegExp])[] => [
  ["", /does not set LOCKMGR_ENDPOINTS/],
  ["LOCKMGR_CA=ca.pem", /does not set LOCKMGR_ENDPOINTS/],
  [`${plainProfile(endpoints)}LOCKMGR_ENDPOINTS=`, /does not set LOCKMGR_ENDPOINTS/],
  [`LOCKMGR_ENDPOINTS=\u201c${endpoints}\u201d`, /line 1: .*a quote/],
  ...badLines.map(([line, cause]): [Content, RegExp] => [
    Buffer.from(`LOCKMGR_ENDPOINTS=${endpoints}\r\n\r\n${line}\r\n`, "latin1"),
    new RegExp(`^(?!.*lockmgr_secret).*lockmgr\\.env, line 3: .*${cause}`),
  ]),
];
