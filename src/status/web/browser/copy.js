// Implements the buttons that copy a command to the clipboard.

const announcement = /** @type {HTMLElement} */ (document.getElementById("copied"));
/** @type {ReturnType<typeof setTimeout> | undefined} */
let timer;

/**
 * Browsers offer `navigator.clipboard` only over HTTPS and on localhost. Elsewhere the selection is
 * copied, and it stays selected in case the browser refuses that too.
 *
 * @param {Element} code
 */
async function copy(code) {
  getSelection()?.selectAllChildren(code);
  try {
    await navigator.clipboard.writeText(code.textContent ?? "");
    return true;
  } catch {
    return document.execCommand("copy");
  }
}

document.body.classList.add("scripted");
document.addEventListener("click", async ({ target }) => {
  const button = target instanceof Element ? target.closest(".command button") : null;
  if (!button?.previousElementSibling) return;
  const isCopied = await copy(button.previousElementSibling);
  announcement.textContent = isCopied ? "Command copied" : "Press Ctrl+C to copy the command";
  clearTimeout(timer);
  timer = setTimeout(() => announcement.replaceChildren(), 3000);
});
