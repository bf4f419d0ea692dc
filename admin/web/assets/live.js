// Keeps a page current. The server streams, at the address of the page itself, the parts that have changed, rendered and
// escaped by its templates. The stream ends while the page is hidden: a browser has few connections for one server.
"use strict";

const Weir = {
  onSamples: null,

  // fetchFresh returns the document that a reload would show.
  async fetchFresh() {
    const answer = await fetch(location.href, { headers: { Accept: "text/html" } });
    return new DOMParser().parseFromString(await answer.text(), "text/html");
  },
};

(() => {
  const link = document.getElementById("link");
  let source = null;
  let served = document.cloneNode(true); // the page as the server has sent it, without the changes of scripts and browser extensions

  function say(text, mark) {
    if (link.textContent !== text) link.textContent = text;
    link.className = "link " + mark;
  }

  // The server sends an event at least every five seconds. A daemon that has lost its power closes no connection.
  const silenceMax = 20000;
  let watchdog;

  // lost marks everything on the page as outdated.
  function lost() {
    say("connection lost, trying again", "lost");
    if (document.getElementById("offline")) return;
    const note = Object.assign(document.createElement("aside"), { id: "offline", ariaLabel: "Connection" });
    note.innerHTML = '<div class="health bad" role="alert"><p><strong>Weir does not answer, so this page is out of date.</strong></p>' +
      "<p>The daemon may have stopped, or the network may be down. The page shows the last known state, and updates itself when Weir answers.</p></div>";
    document.getElementById("operations").before(note);
  }

  function heard() {
    say("live", "live");
    document.getElementById("offline")?.remove();
    watch();
  }

  function watch() {
    clearTimeout(watchdog);
    watchdog = setTimeout(() => { lost(); stop(); start(); }, silenceMax);
  }

  // replace updates the content of a part, and preserves the focus and the open details elements.
  function replace(id, html) {
    const part = document.getElementById(id);
    if (!part || busy(part)) return false;
    const previous = served.getElementById(id), fresh = previous.cloneNode();
    fresh.innerHTML = html;
    const open = [...part.querySelectorAll("details[open][id]")].map((d) => d.id);
    const at = part.contains(document.activeElement) ? document.activeElement.id : "";
    update(part, previous, fresh);
    previous.replaceWith(fresh);
    for (const id of open) document.getElementById(id)?.setAttribute("open", "");
    if (at) document.getElementById(at)?.focus({ preventScroll: true });
    if (window.htmx) htmx.process(part);
    return true;
  }

  // update changes the children of an element from what the server has sent before to what it sends now. It keeps the nodes that are
  // the same in both, so that a button stays under the pointer and a form keeps its input. A form that differs is replaced as a whole,
  // because its confirmation was given for the earlier content.
  function update(shown, previous, fresh) {
    if (previous.isEqualNode(fresh)) return;
    const [children, before, after] = [shown, previous, fresh].map((node) => [...node.childNodes]);
    const copy = (node) => document.importNode(node, true);
    if (children.length !== before.length || before.length !== after.length) return shown.replaceChildren(...after.map(copy));
    after.forEach((node, i) => {
      if (node.isEqualNode(before[i])) return;
      if (node.nodeName !== "FORM" && node.cloneNode().isEqualNode(before[i].cloneNode())) update(children[i], before[i], node);
      else children[i].replaceWith(copy(node));
    });
  }

  // busy reports whether replacing a part would lose the user's text selection.
  function busy(part) {
    const s = getSelection();
    return s && !s.isCollapsed && part.contains(s.anchorNode);
  }

  // No update is applied while the pointer is pressed, because a click needs the same element at the press and at the release.
  // The limit is for a release that the page does not learn of.
  const pressMax = 2000;
  let released = Promise.resolve();
  addEventListener("pointerdown", () => {
    released = new Promise((resolve) => {
      addEventListener("pointerup", () => setTimeout(resolve), { once: true }); // the click follows that event
      setTimeout(resolve, pressMax);
    });
  }, true);

  // fetchPage reloads the page's content when its layout has changed.
  async function fetchPage() {
    const fresh = await Weir.fetchFresh();
    await released;
    served = fresh.cloneNode(true);
    waiting.clear();
    const at = document.activeElement?.id;
    document.title = fresh.title;
    const links = fresh.querySelector(".top nav");
    if (links) document.querySelector(".top nav").replaceWith(links);
    document.getElementById("main").replaceWith(fresh.getElementById("main"));
    if (window.htmx) htmx.process(document.getElementById("main"));
    if (at) document.getElementById(at)?.focus({ preventScroll: true });
    document.dispatchEvent(new CustomEvent("weir:page"));
  }

  const waiting = new Map(); // parts that were not replaced because the reader was busy in them

  async function take(parts) {
    for (const p of parts) waiting.set(p.id, p.html);
    await released;
    for (const [id, html] of waiting) if (replace(id, html)) waiting.delete(id);
  }

  function start() {
    if (source || document.hidden) return;
    const address = new URL(location.href);
    address.searchParams.set("layout", document.getElementById("main").dataset.layout ?? "");
    source = new EventSource(address);
    watch();
    for (const kind of ["parts", "samples", "ping", "page"]) source.addEventListener(kind, heard);
    source.onerror = () => {
      lost();
      if (source && source.readyState === EventSource.CLOSED) refused();
    };
    source.addEventListener("parts", (e) => take(JSON.parse(e.data)));
    source.addEventListener("samples", (e) => Weir.onSamples?.(JSON.parse(e.data)));
    source.addEventListener("page", () => { stop(); fetchPage().then(start, () => { lost(); setTimeout(start, 3000); }); });
  }

  // refused checks why the server rejected the stream, and opens the login page if the session has ended.
  async function refused() {
    stop();
    const answer = await fetch(location.href, { headers: { Accept: "text/html" }, redirect: "manual" }).catch(() => null);
    if (answer?.type === "opaqueredirect") location.reload();
    else setTimeout(start, 3000);
  }

  function stop() {
    clearTimeout(watchdog);
    source?.close();
    source = null;
  }

  // On a phone the navigation bar is wider than the screen, so scroll the current page's link into view.
  const showPage = () => document.querySelector(".top [aria-current]")?.scrollIntoView({ block: "nearest", inline: "center", behavior: "instant" });
  showPage();
  addEventListener("resize", showPage);

  const live = document.querySelector('meta[name="live"]');
  if (live) {
    document.addEventListener("visibilitychange", () => (document.hidden ? stop() : start()));
    addEventListener("pagehide", stop);
    addEventListener("pageshow", start); // when all scripts have run
  } else {
    link.hidden = true;
  }

  document.addEventListener("click", async (e) => {
    const button = e.target.closest("[data-copy]");
    if (!button) return;
    const text = document.getElementById(button.dataset.copy);
    try {
      await navigator.clipboard.writeText(text.textContent);
      button.textContent = "Copied";
    } catch {
      getSelection().selectAllChildren(text); // no clipboard without TLS: the text is selected for Ctrl+C
      button.textContent = "Selected";
    }
    setTimeout(() => { button.textContent = "Copy"; }, 2000);
  });
})();
