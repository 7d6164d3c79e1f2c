/** The style sheet of the status page. It is designed for phones and follows the device's theme. */
export const STYLE = `
:root {
  --back: #f4f4f2; --card: #fff; --text: #1a1a1a; --quiet: #5d5d5d; --line: #dcdcd8;
  --good: #1b6b34; --warning: #8a5300; --error: #b3181e;
}
@media (prefers-color-scheme: dark) {
  :root {
    --back: #111314; --card: #1c1f21; --text: #ececec; --quiet: #a5a9ac; --line: #34383b;
    --good: #74cf8f; --warning: #f0b352; --error: #ff8a85;
  }
}
* { box-sizing: border-box; }
body {
  margin: 0 auto; padding: 1rem; max-width: 80rem;
  background: var(--back); color: var(--text);
  font: 1rem/1.45 system-ui, sans-serif; overflow-wrap: anywhere;
}
h1, h2, h3, p, ul, ol { margin: 0; padding: 0; }
h1 { font-size: 1.6rem; line-height: 1.2; }
h2 { font-size: 1.05rem; margin: 1.5rem 0 .5rem; }
h3 { font-size: 1rem; font-weight: 600; }
a { color: inherit; }
header p, .quiet { color: var(--quiet); font-weight: 400; }
.quiet { font-size: .875rem; }
article, .verdict, .journal, #stale {
  background: var(--card); border: 1px solid var(--line); border-radius: .5rem;
  padding: .75rem 1rem; margin-bottom: .5rem;
}
article > * + * { margin-top: .35rem; }
.badge {
  font-size: .8125rem; font-weight: 600; white-space: nowrap;
  border: 1px solid; border-radius: 1rem; padding: .05rem .5rem;
}
.good { color: var(--good); }
.warning { color: var(--warning); }
.error { color: var(--error); }
.verdict { margin-top: 1rem; border: 0 solid; border-left-width: .4rem; }
.verdict h2 { margin: 0; font-size: 1.25rem; }
.verdict li { margin-top: .4rem; white-space: pre-line; color: var(--text); }
.verdict li.error { font-weight: 600; }
.verdict li.note { color: var(--quiet); }
ul, ol { list-style: none; }
.chips { display: flex; flex-wrap: wrap; gap: .25rem .75rem; font-size: .875rem; }
.rows li { padding: .2rem 0; }
@media (min-width: 64rem) {
  main { display: grid; grid-template-columns: repeat(3, 1fr); column-gap: 1rem; align-items: start; }
  header, .verdict, section:last-child { grid-column: 1 / -1; }
}
.journal li + li { border-top: 1px solid var(--line); margin-top: .5rem; padding-top: .5rem; }
progress { display: block; width: 100%; height: .75rem; margin-top: .25rem; accent-color: var(--good); }
#stale {
  position: sticky; top: .5rem; z-index: 1;
  background: var(--error); color: var(--back); font-weight: 600;
}
#stale[hidden] { display: none; }
.old main { opacity: .7; }
`;
