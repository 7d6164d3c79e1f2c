/** The text of an event, as the logs, the alerts and the dashboard show it. */

/** Prefixes the text with the event's group, unless the text already names that group. */
export function eventText({ group, text }: { group?: string | undefined; text: string }): string {
  if (group === undefined) return text;
  const words = text.split(" ").map((word) => word.replace(/[.,:;]$/, ""));
  const isNamed = words.some((word, at) => word === group && /^group$/i.test(words[at - 1] ?? ""));
  return isNamed ? text : `${group}: ${text}`;
}
