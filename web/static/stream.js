// The connection to the server. It reconnects by itself, and continues after the last revision that was shown. The
// documentation of the Go package describes the events.

const SILENCE = 25_000; // ms without an event after which the connection counts as dead; the server sends beats
const RETRY = 1_000; // ms to wait before opening again
const HIDDEN = 10_000; // ms that a page may be hidden before it closes its connection

export class Stream {
  #url;
  #on; // state, hello, whole, changes: functions that receive the events; mayRetry: is asked after a refusal
  #source = null;
  #last = ""; // id of the last revision that was shown
  #files = []; // files received since then
  #whole = false; // whether they are the whole tree
  #watchdog = 0;
  #retry = 0;
  #hide = 0;

  constructor(url, on) {
    this.#url = url;
    this.#on = on;
    document.addEventListener("visibilitychange", () => this.#visibility());
  }

  open() {
    this.#close();
    const query = this.#last && `?last=${encodeURIComponent(this.#last)}`;
    const source = new EventSource(this.#url + query);
    this.#source = source;
    this.#listen(source, "hello", (data) => this.#hello(data));
    this.#listen(source, "reset", () => this.#begin(true));
    this.#listen(source, "files", (data) => this.#add(data));
    this.#listen(source, "rev", (data, id) => this.#commit(data, id));
    this.#listen(source, "beat", () => {});
    source.addEventListener("error", () => this.#lost(source));
    this.#alive();
  }

  #listen(source, type, act) {
    source.addEventListener(type, (e) => {
      this.#alive();
      act(JSON.parse(e.data), e.lastEventId);
    });
  }

  #hello(node) {
    this.#begin(false);
    this.#on.hello(node);
    this.#on.state("connected");
  }

  #begin(whole) {
    this.#files = [];
    this.#whole = whole;
  }

  #add(files) {
    for (const file of files) this.#files.push(file);
  }

  #commit(rev, id) {
    const show = this.#whole ? this.#on.whole : this.#on.changes;
    const files = this.#files;
    this.#begin(false);
    show(files, rev);
    this.#last = id;
  }

  // After most errors the browser reconnects by itself. After some it gives up, and the page has to reconnect.
  #lost(source) {
    this.#on.state("reconnecting");
    if (source.readyState === EventSource.CLOSED) this.#again();
  }

  #again() {
    this.#close();
    const retry = setTimeout(async () => {
      const mayRetry = await this.#on.mayRetry();
      if (this.#retry !== retry) return;
      if (mayRetry) this.open();
      else this.#again();
    }, RETRY);
    this.#retry = retry;
  }

  #alive() {
    clearTimeout(this.#watchdog);
    this.#watchdog = setTimeout(() => {
      this.#on.state("reconnecting");
      this.open();
    }, SILENCE);
  }

  #close() {
    clearTimeout(this.#watchdog);
    clearTimeout(this.#retry);
    this.#retry = 0;
    this.#source?.close();
    this.#source = null;
  }

  // A browser allows few connections to one host, so a hidden page closes its own.
  #visibility() {
    clearTimeout(this.#hide);
    if (document.hidden) {
      this.#hide = setTimeout(() => {
        this.#on.state("paused");
        this.#close();
      }, HIDDEN);
    } else if (!this.#source) {
      this.open();
    }
  }
}
