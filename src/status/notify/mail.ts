/**
 * Formats a message as mail (RFC 5322, with RFC 2045 and RFC 2047 for text that is not ASCII). Lines
 * end with a line feed, as `sendmail` expects.
 */
import type { MailChannel } from "../../config/notify_types.ts";
import type { Message } from "./types.ts";
import { paragraphs, title } from "./wording.ts";

/** This many bytes keep a line with an encoded word within 76 characters. */
const WORD_BYTES = 39;
const encoder = new TextEncoder();

/** Returns the command line. `-i` keeps a line that consists of a dot from ending the mail. */
export function sendmailCommand({ sendmail, from, to }: MailChannel): string[] {
  return [sendmail, "-i", ...(from === undefined ? [] : ["-f", from]), "--", ...to];
}

/** Returns the headers and the body. */
export function mailText({ from, to }: MailChannel, cluster: string, message: Message): string {
  const subject = title(cluster, message);
  const body = `${[subject, ...paragraphs(cluster, message)].join("\n\n")}\n`;
  const isPlain = /^[\n -~]*$/.test(body) && !/^.{999}/m.test(body);
  const headers = [
    ...(from === undefined ? [] : [`From: ${from}`]),
    `To: ${to.join(",\n ")}`,
    `Subject: ${headerText(subject)}`,
    `Date: ${new Date(message.at).toUTCString().replace("GMT", "+0000")}`,
    "Auto-Submitted: auto-generated",
    `X-Bascule-Kind: ${message.kind}`,
    `X-Bascule-Severity: ${message.severity}`,
    "MIME-Version: 1.0",
    "Content-Type: text/plain; charset=utf-8",
    `Content-Transfer-Encoding: ${isPlain ? "7bit" : "base64"}`,
  ];
  const encoded = () => encoder.encode(body.replaceAll("\n", "\r\n")).toBase64();
  return `${headers.join("\n")}\n\n${isPlain ? body : encoded().replace(/.{1,76}/g, "$&\n")}`;
}

/** Folds one line of text, and encodes it unless it is plain ASCII. */
function headerText(line: string): string {
  if (/^[ -~]*$/.test(line) && !/=\?|\S{68}| {2}/.test(line)) {
    return line.trim().match(/\S.{0,67}(?= |$)/g)!.join("\n ");
  }
  const words = [""];
  for (const character of line) {
    if (encoder.encode(words.at(-1) + character).length > WORD_BYTES) words.push("");
    words[words.length - 1] += character;
  }
  return words.map((word) => `=?UTF-8?B?${encoder.encode(word).toBase64()}?=`).join("\n ");
}
