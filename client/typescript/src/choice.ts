import { inRandomOrder } from "./backoff.js";
import { Crowd } from "./crowd.js";
import { Lateness, Redials } from "./failover.js";
import { survey, type IsReady } from "./survey.js";
import { sleepInBackground, within } from "./time.js";
import { avoidTime, checkSpreads, crowdedPause, firstLook, lastLook, longestWait, overdue, quickWait, sickLook, sickMemory, sickStay, surveyTime } from "./timeouts.js";

const confirmTrips = 3; // TCP, TLS, and the request

/** Which node gets the next request: a near one that works. Nodes are indexes. */
export class Choice {
  /** The node with which requests begin. */
  first: number;
  /** When a late request may ask another node. */
  readonly lateness = new Lateness();
  /** When it may open another connection to an only address. */
  readonly redials = new Redials();
  /** What the client knows about the load of the cluster. */
  readonly crowd = new Crowd();
  /** The requests that wait. They are called when the client moves, and when a search ends. */
  readonly listeners = new Set<() => void>();
  /** The streams that wait for an event. They are called when `hasLeft` changes. */
  readonly streams = new Set<() => void>();

  private ring: number[];
  private winner: number | undefined; // of the latest survey
  private readonly quickest = new Map<number, number>(); // the milliseconds of each node's quickest win
  private readonly near = new Set<number>(); // the nodes that have answered a request sooner than a far one could
  private readonly failed = new Map<number, number>(); // when each node has last failed
  private readonly sick = new Set<number>(); // by their latest answers
  private flees = false; // the next look is planned because the first node is sick
  private flights = 0; // the recent moves from sick nodes
  private fledAt = -Infinity; // the time of the last one
  private isDue = true; // the next attempt begins with a survey
  private calmUntil = -Infinity; // a failure before that time causes no survey
  private choosing: Promise<void> | undefined; // the survey for which requests wait
  private lookPause = firstLook;
  private lookAt = 0;
  private readonly left = new Map<number, number>(); // when the client has last left each node with its streams
  private staysUntil = -Infinity; // at a crowded node
  private stay = 0; // the milliseconds of that pause

  /**
   * A node is as near as another one if its probe takes at most `margin` milliseconds longer. If a probe does not show that a node is
   * ready, `confirm` asks the winner that. `isHealthy` precedes each move from a node that works. `confirmFirst` replaces
   * `confirm` in the first survey, and also asks the other nodes if the winner is late: the machine of a frozen node accepts connections.
   */
  constructor(
    count: number,
    private readonly probe: IsReady,
    private readonly margin: number,
    private readonly isHealthy: (node: number) => Promise<boolean>,
    private readonly confirm?: (node: number) => Promise<boolean>,
    private confirmFirst?: IsReady,
  ) {
    this.ring = inRandomOrder([...Array(count).keys()]);
    this.first = this.ring[0] ?? 0;
    this.planLook(firstLook);
  }

  /** Returns all nodes, beginning with the first. */
  order(): number[] {
    const at = this.ring.indexOf(this.first);
    return [...this.ring.slice(at), ...this.ring.slice(0, at)];
  }

  /** The number of nodes. */
  get count(): number {
    return this.ring.length;
  }

  /** Whether `prepare` has nothing to wait for. */
  get isPrepared(): boolean {
    return !this.choosing && !(this.isDue && this.ring.length > 1);
  }

  /** Whether only a new connection can reach another node. */
  get hasOneAddress(): boolean {
    return this.ring.length === 1;
  }

  /** The seconds of a long poll for a lock or a leader. Short polls help only at nodes that say who they are. */
  get pollTime(): number {
    return this.redials.node ? Math.min(quickWait + Math.ceil(this.crowd.spread / 1000), longestWait) : longestWait;
  }

  /**
   * Returns whether a request without a wait should follow a long poll. A node that is cut off ends a poll too, but cannot answer that.
   * `sinceCheck` is the time since the previous such request. The spread grows with the clients, so their checks have a constant total rate.
   */
  isCheckDue(sinceCheck: number): boolean {
    return this.redials.node !== "" && sinceCheck >= checkSpreads * this.crowd.spread;
  }

  /** The time for which a failed stream leaves the handshakes to the fleet's renewals. At an only address, each may need several. */
  get headStartOfRenewals(): number {
    return this.hasOneAddress ? Math.min(this.crowd.renewalSpread, overdue) : 0;
  }

  /** Returns whether the client may open another connection to its only address, and counts that. */
  takeRedial(forRenewal = false, isUrgent = false): boolean {
    return this.hasOneAddress && this.redials.take(performance.now(), this.crowd.spread, forRenewal, isUrgent);
  }

  /** Returns all nodes, with the sick ones and then those that have failed lately at the end. */
  orderForHedges(): number[] {
    const rank = (node: number) => (node === this.first ? 0 : this.hasFailedLately(node) ? 2 : Number(this.isSick(node)));
    return this.order().sort((a, b) => rank(a) - rank(b));
  }

  private hasFailedLately(node: number): boolean {
    return performance.now() - (this.failed.get(node) ?? -Infinity) < avoidTime;
  }

  /** Chooses among these nodes from now on. */
  replaceNodes(nodes: number[]): void {
    if (nodes.length === this.ring.length && nodes.every((node) => this.ring.includes(node))) return;
    [this.ring, this.isDue] = [inRandomOrder(nodes), true];
    if (!nodes.includes(this.first)) this.beginWith(this.ring[0] ?? 0);
  }

  /** Chooses the first node within so many milliseconds, if the client is new or has lost its node. */
  async prepare(timeout: number, signal: AbortSignal | undefined): Promise<void> {
    if (this.isDue && this.ring.length > 1) {
      this.isDue = false;
      this.choosing ??= this.choose().finally(() => (this.choosing = undefined));
    }
    if (this.choosing) await within(this.choosing, timeout, signal);
    else this.lookAround();
  }

  /** Lets requests begin with a node. */
  beginWith(node: number): void {
    if (!this.ring.includes(node)) return; // it was replaced during a request
    if (node === this.first) return;
    [this.first, this.flees] = [node, false];
    this.planLook(firstLook);
    this.notify();
  }

  /** Calls the listeners. */
  notify(): void {
    for (const listener of [...this.listeners]) listener();
  }

  /** Notes that a node has answered a request whose earlier attempts are still open. The client leaves their nodes. */
  noteOvertaking(winner: number, earlier: { node: number }[]): void {
    if (this.hasOneAddress && earlier.length > 0) {
      this.redials.noteHelp(performance.now());
      this.notify();
    }
    for (const { node } of earlier) {
      if (node === winner) continue;
      this.failed.set(node, performance.now());
      if (node === this.first) this.beginWith(winner);
      this.moveStreams(node);
    }
  }

  private moveStreams(from: number): void {
    this.left.set(from, performance.now());
    for (const follow of [...this.streams]) follow();
  }

  /** Returns whether a stream that was opened at some time has to follow the client at once. */
  hasLeft(node: number, opened: number): boolean {
    return node !== this.first && (this.left.get(node) ?? -Infinity) > opened;
  }

  /** Moves to an equally near node within `spread` milliseconds, because this one has far more than its share of the clients. */
  async leaveCrowded(node: number, spread: number): Promise<void> {
    const calm = performance.now() - this.staysUntil;
    if (calm < 0 || this.ring.length === 1) return;
    this.staysUntil = Infinity;
    await sleepInBackground(Math.random() * spread);
    if (node === this.first) await this.moveNearby(inRandomOrder(this.order().slice(1)), () => true);
    const [hasMoved, { moved, stayed, most }] = [node !== this.first, crowdedPause];
    if (hasMoved) this.moveStreams(node);
    this.stay = Math.min(Math.max(calm < most ? 2 * this.stay : 0, hasMoved ? moved : stayed), most);
    this.staysUntil = performance.now() + this.stay;
  }

  /** Notes that a node has not answered, or cannot serve requests. The next request does not begin with it. */
  noteFailure(node: number): void {
    const now = performance.now();
    this.failed.set(node, now);
    if (node !== this.first) return;
    this.beginWith(this.order()[1] ?? node);
    if (now >= this.calmUntil) [this.isDue, this.calmUntil] = [true, now + surveyTime];
  }

  /** Notes the milliseconds of a probe at the pace of some answer. Load only adds time, so one quick answer outweighs all late probes. */
  noteAnswer(node: number, took: number): void {
    if (took < this.margin) this.near.add(node);
  }

  /** Notes that a node is sick, and that its clients should leave within `spread` milliseconds. Undefined: it is healthy. */
  noteSickness(node: number, spread: number | undefined): void {
    if (spread === undefined) this.sick.delete(node);
    else this.sick.add(node);
    if (node !== this.first) return;
    if (spread !== undefined && !this.flees) [this.lookPause, this.lookAt] = [sickLook / 2, performance.now() + this.pauseBeforeFlight(spread)];
    this.flees = spread !== undefined;
  }

  private pauseBeforeFlight(spread: number): number {
    if (performance.now() - this.fledAt >= sickMemory) {
      this.flights = 0;
      return Math.random() * Math.min(spread, lastLook);
    }
    const [least, most] = sickStay;
    return least + Math.random() * (Math.min(least * 2 ** this.flights, most) - least);
  }

  /** Returns whether a majority of the members called a node sick when it last answered. */
  isSick(node: number): boolean {
    return this.sick.has(node);
  }

  /** Looks for a better node in the background, if the first one is sick or far, and the time for that has come. */
  lookAround(): void {
    const isNear = (this.first === this.winner && this.near.has(this.first)) || this.distanceOf(this.first) <= this.margin;
    if ((isNear && !this.flees) || performance.now() < this.lookAt || this.ring.length === 1) return;
    this.planLook(Math.min(2 * this.lookPause, lastLook));
    void (this.flees ? this.moveNearby(this.order().slice(1), () => this.flees) : this.look());
  }

  /** Returns whether a stream should leave a working node for the first one. */
  shouldLeave(node: number): boolean {
    if (this.isSick(this.first)) return false;
    return this.isSick(node) || (this.first === this.winner && this.isNearer(this.first, node));
  }

  /** Returns the best time of a node, because load only adds time. */
  private distanceOf(node: number): number {
    return this.quickest.get(node) ?? Infinity;
  }

  private isNearer(node: number, other: number): boolean {
    return this.distanceOf(node) + this.margin < this.distanceOf(other);
  }

  /** Sets the time of the next look for a nearer node. It is random, so that clients do not act together. */
  private planLook(pause: number): void {
    [this.lookPause, this.lookAt] = [pause, performance.now() + pause * (0.5 + Math.random() / 2)];
  }

  private async choose(): Promise<void> {
    const { confirmFirst } = this;
    this.confirmFirst = undefined;
    const winner = await (confirmFirst ? this.surveyFirst(confirmFirst) : this.survey());
    if (winner === undefined) this.calmUntil = performance.now() + avoidTime; // during an outage, probes would only add to the load
    else this.adopt(winner);
  }

  private adopt(winner: number): void {
    this.winner = winner;
    this.beginWith(winner);
  }

  /** Moves only to a node that beats the best time of the first one. So answers that are late by chance soon stop causing moves. */
  private async look(): Promise<void> {
    const { first } = this;
    const winner = await this.survey(first);
    if (winner === first && this.first === first) this.winner = winner;
    else if (winner !== undefined && this.isNearer(winner, first)) await this.moveIfHealthy(first, winner);
  }

  /** Moves to a healthy node that is about as near. Only such a one gets a handshake. */
  private async moveNearby(others: number[], isWanted: () => boolean): Promise<void> {
    const from = this.first;
    await this.measure([from]);
    while (this.first === from && isWanted()) {
      const winner = await this.measure(others);
      if (winner === undefined || this.isNearer(from, winner)) return;
      if (!this.confirm || (await this.confirm(winner))) await this.moveIfHealthy(from, winner);
      others.splice(others.indexOf(winner), 1);
    }
  }

  /** Returns a near one of some nodes, and notes its distance. */
  private async measure(nodes: number[]): Promise<number | undefined> {
    const found = await survey(this.probe, nodes, this.margin, surveyTime);
    if (found) this.quickest.set(found.node, Math.min(this.distanceOf(found.node), found.took));
    return found?.node;
  }

  private async moveIfHealthy(from: number, to: number): Promise<void> {
    if (!(await this.isHealthy(to)) || this.first !== from) return;
    if (this.flees) [this.flights, this.fledAt] = [this.flights + 1, performance.now()];
    this.adopt(to);
  }

  /** Returns the nearest node, or another one that shows much sooner that it is ready. */
  private async surveyFirst(confirm: IsReady): Promise<number | undefined> {
    const nearest = await this.measure(this.order());
    if (nearest === undefined) return undefined;
    const nodes = [nearest, ...this.order().filter((node) => node !== nearest)];
    const margin = confirmTrips * (this.distanceOf(nearest) + this.margin);
    return (await survey(confirm, nodes, margin, surveyTime + margin))?.node;
  }

  /** Returns a near node that is ready. The first node wins against all that are equally near. The one in use needs no confirmation. */
  private async survey(inUse?: number): Promise<number | undefined> {
    const nodes = this.order().filter((node) => node === this.first || !this.hasFailedLately(node));
    for (;;) {
      const found = await survey(this.probe, nodes, this.margin, surveyTime);
      if (!found) return undefined;
      if (!this.confirm || found.node === inUse || (await this.confirm(found.node))) {
        this.quickest.set(found.node, Math.min(this.distanceOf(found.node), found.took));
        return found.node;
      }
      nodes.splice(nodes.indexOf(found.node), 1);
    }
  }
}
