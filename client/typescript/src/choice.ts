import { inRandomOrder } from "./backoff.js";
import { Crowd } from "./crowd.js";
import { Lateness, Redials } from "./failover.js";
import { survey, type IsReady } from "./survey.js";
import { sleepInBackground, within } from "./time.js";
import {
  avoidTime, beatMargin, checkSpreads, crowdedPause, firstLook, lastLook, longestBeat, longestWait, overdue, quickWait, sickLook, sickMemory, sickStay, surveyTime,
} from "./timeouts.js";

const confirmTrips = 3; // the round trips that a health check needs on a new connection: TCP, TLS, and the request

/**
 * Chooses the node that gets the next request: a near one that works. A node is identified by the index of its address. The head of
 * failover.ts defines the terms.
 */
export class Choice {
  /** The client's current node, to which each request is sent first. */
  first: number;
  /** The measured latencies, which decide when a request is late and may ask another node. */
  readonly lateness = new Lateness();
  /** Limits the further connections of a client that has only one address. */
  readonly redials = new Redials();
  /** What the client knows about the load of the cluster. */
  readonly crowd = new Crowd();
  /** The callbacks of requests that wait for an answer. They are called when the client moves to another node, and when a search ends. */
  readonly listeners = new Set<() => void>();
  /** The callbacks of streams that wait for an event. They are called when the client leaves a node, so that they check `hasLeft`. */
  readonly streams = new Set<() => void>();

  private ring: number[];
  private winner: number | undefined; // the node that the latest survey has chosen
  private readonly quickest = new Map<number, number>(); // by node: its best time among the surveys that it has won, in milliseconds
  private readonly near = new Set<number>(); // the nodes that have answered a request so quickly that they must be near
  private readonly failed = new Map<number, number>(); // when each node has last failed
  private readonly sick = new Set<number>(); // the nodes whose latest answers have marked them as sick: slow, or without a quorum
  private flees = false; // True if the current node is sick, so that the next look seeks a healthy node rather than a nearer one.
  private flights = 0; // how often the client has recently moved away from a sick node
  private fledAt = -Infinity; // when the client last moved away from a sick node
  private isDue = true; // True if the next request must first choose a node by a survey.
  private calmUntil = -Infinity; // Until this time, the failure of a node starts no new survey.
  private choosing: Promise<void> | undefined; // the running survey, for which requests wait
  private lookPause = firstLook;
  private lookAt = 0;
  private readonly left = new Map<number, number>(); // by node: when the client last told its streams to leave that node
  private staysUntil = -Infinity; // Until this time, the client ignores a crowded node's request to move away.
  private sentAwayAt = -Infinity; // when a node that is about to stop last told this client to move
  private stay = 0; // for how many milliseconds the client last decided to ignore crowded nodes

  /**
   * `probe` measures the distance to a node. A node counts as equally near as another if its probe takes at most `margin` milliseconds
   * longer. `isHealthy` checks the target before the client leaves a node that still works.
   *
   * If a probe is a bare TCP connection, it does not show that the node is ready. Then `confirm` checks the winner of each survey. In the
   * first survey, `confirmFirst` takes its place, and also checks the other nodes if the winner is late: the machine of a frozen node still
   * accepts connections.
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

  /** Returns all nodes in the order in which a request tries them, beginning with the current node. */
  order(): number[] {
    const at = this.ring.indexOf(this.first);
    return [...this.ring.slice(at), ...this.ring.slice(0, at)];
  }

  /** The number of nodes. */
  get count(): number {
    return this.ring.length;
  }

  /** Whether a request can be sent at once, because no survey of the nodes is due or running. */
  get isPrepared(): boolean {
    return !this.choosing && !(this.isDue && this.ring.length > 1);
  }

  /** Whether the client has only one address. That may be a load balancer, where only a new connection can reach another node. */
  get hasOneAddress(): boolean {
    return this.ring.length === 1;
  }

  /**
   * For how many seconds a long poll for a lock or a leader waits at the node. Short polls reveal a failed node sooner, but the client can
   * use that only if the answers name their nodes. Otherwise, as behind a proxy that removes the names, it uses the longest poll.
   */
  get pollTime(): number {
    return this.redials.node ? Math.min(quickWait + Math.ceil(this.crowd.spread / 1000), longestWait) : longestWait;
  }

  /**
   * Returns whether the client should check its node after a long poll, by a request that does not wait. A node without quorum still ends a
   * poll normally, but cannot answer such a request. `sinceCheck` is the milliseconds since the previous check. The interval grows with the
   * spread, and so with the number of clients, which keeps the total rate of checks constant.
   */
  isCheckDue(sinceCheck: number): boolean {
    return this.redials.node !== "" && sinceCheck >= checkSpreads * this.crowd.spread;
  }

  /**
   * The milliseconds by which a failed stream delays its reconnect, so that the session renewals of all clients get their handshakes first.
   * This applies only to a single address: behind a load balancer, each renewal may need several connections to reach a working node.
   */
  get headStartOfRenewals(): number {
    return this.hasOneAddress ? Math.min(this.crowd.renewalSpread, overdue) : 0;
  }

  /** Returns whether a client with a single address may open a further connection to it now, and if so counts that redial. */
  takeRedial(forRenewal = false, isUrgent = false): boolean {
    return this.hasOneAddress && this.redials.take(performance.now(), this.crowd.spread, forRenewal, isUrgent);
  }

  /**
   * Returns all nodes in the order in which a late request tries them: the current node, the healthy ones, the sick ones, and those that
   * have failed recently.
   */
  orderForHedges(): number[] {
    const rank = (node: number) => (node === this.first ? 0 : this.hasFailedLately(node) ? 2 : Number(this.isSick(node)));
    return this.order().sort((a, b) => rank(a) - rank(b));
  }

  private hasFailedLately(node: number): boolean {
    return performance.now() - (this.failed.get(node) ?? -Infinity) < avoidTime;
  }

  /** Replaces the set of nodes, as after a change of the client file. */
  replaceNodes(nodes: number[]): void {
    if (nodes.length === this.ring.length && nodes.every((node) => this.ring.includes(node))) return;
    [this.ring, this.isDue] = [inRandomOrder(nodes), true];
    if (!nodes.includes(this.first)) this.beginWith(this.ring[0] ?? 0);
  }

  /**
   * Chooses the current node by a survey, if the client is new or has lost its node. Waits at most `timeout` milliseconds for the result.
   */
  async prepare(timeout: number, signal: AbortSignal | undefined): Promise<void> {
    if (this.isDue && this.ring.length > 1) {
      this.isDue = false;
      this.choosing ??= this.choose().finally(() => (this.choosing = undefined));
    }
    if (this.choosing) await within(this.choosing, timeout, signal);
    else this.lookAround();
  }

  /** Makes `node` the current node, to which requests are sent first. */
  beginWith(node: number): void {
    if (!this.ring.includes(node)) return; // The node was removed from the client file while a request was under way.
    if (node === this.first) return;
    [this.first, this.flees] = [node, false];
    this.planLook(firstLook);
    this.notify();
  }

  /** Wakes the requests that wait for an answer, so that they reconsider whether to ask another node. */
  notify(): void {
    for (const listener of [...this.listeners]) listener();
  }

  /**
   * Notes that `winner` has answered a request whose `earlier` attempts are still open. The nodes of those attempts count as failed, so the
   * client and its streams leave them.
   */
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

  /**
   * Returns whether the client has left `node` since the time `opened`. A stream that was opened there at that time must then move at once.
   */
  hasLeft(node: number, opened: number): boolean {
    return node !== this.first && (this.left.get(node) ?? -Infinity) > opened;
  }

  /**
   * Handles the report that `node` has far more than its share of the clients. After a random delay of up to `spread` milliseconds, the
   * client moves to an equally near node, if there is a healthy one.
   */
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

  /** Notes that a node is about to stop, and has sent away a renewal or the shared stream. */
  noteHandOver(): void {
    this.sentAwayAt = performance.now();
  }

  /** Whether a node has just sent this client away. The shared stream then works, as its next beat will show, or reopens within a second. */
  get isInHandOver(): boolean {
    return performance.now() - this.sentAwayAt < longestBeat + beatMargin;
  }

  /**
   * Marks a node as near if it has answered a request quickly. `took` is the answer's milliseconds, scaled to the round trips of a probe.
   * Load only adds time, so one quick answer outweighs any number of slow probes.
   */
  noteAnswer(node: number, took: number): void {
    if (took < this.margin) this.near.add(node);
  }

  /**
   * Notes whether a node is sick. `spread` is undefined for a healthy node. For a sick node, it is the milliseconds within which its
   * clients should leave.
   */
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

  /** Returns whether a node's latest answer has marked it as sick, which means that it is slow or has lost its quorum. */
  isSick(node: number): boolean {
    return this.sick.has(node);
  }

  /** Looks for a better node in the background, if the current node is sick or may be far, and the pause since the last look is over. */
  lookAround(): void {
    const isNear = (this.first === this.winner && this.near.has(this.first)) || this.distanceOf(this.first) <= this.margin;
    if ((isNear && !this.flees) || performance.now() < this.lookAt || this.ring.length === 1) return;
    this.planLook(Math.min(2 * this.lookPause, lastLook));
    void (this.flees ? this.moveNearby(this.order().slice(1), () => this.flees) : this.look());
  }

  /** Returns whether a stream should move from `node` to the client's current node, because `node` is sick or farther away. */
  shouldLeave(node: number): boolean {
    if (this.isSick(this.first)) return false;
    return this.isSick(node) || (this.first === this.winner && this.isNearer(this.first, node));
  }

  /** Returns the distance of a node in milliseconds. That is its best measured time, because load only adds time. */
  private distanceOf(node: number): number {
    return this.quickest.get(node) ?? Infinity;
  }

  private isNearer(node: number, other: number): boolean {
    return this.distanceOf(node) + this.margin < this.distanceOf(other);
  }

  /** Schedules the next look for a nearer node, after half to all of `pause`. The time is random, so that clients do not act together. */
  private planLook(pause: number): void {
    [this.lookPause, this.lookAt] = [pause, performance.now() + pause * (0.5 + Math.random() / 2)];
  }

  private async choose(): Promise<void> {
    const { confirmFirst } = this;
    this.confirmFirst = undefined;
    const winner = await (confirmFirst ? this.surveyFirst(confirmFirst) : this.survey());
    // If no node is ready, the cluster has an outage, and further surveys would only add to its load.
    if (winner === undefined) this.calmUntil = performance.now() + avoidTime;
    else this.adopt(winner);
  }

  private adopt(winner: number): void {
    this.winner = winner;
    this.beginWith(winner);
  }

  /**
   * Looks for a nearer node, and moves only if that node beats the best time ever measured for the current one. So probes that are slow by
   * chance soon stop causing moves.
   */
  private async look(): Promise<void> {
    const { first } = this;
    const winner = await this.survey(first);
    if (winner === first && this.first === first) this.winner = winner;
    else if (winner !== undefined && this.isNearer(winner, first)) await this.moveIfHealthy(first, winner);
  }

  /**
   * Moves to a healthy node among `others` that is about as near as the current node, as long as `isWanted` returns true. The distance is
   * measured first, so that a far node is spared the health check and its TLS handshake.
   */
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

  /** Probes `nodes`, returns a near one, and records its distance. Returns undefined if none answers in time. */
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

  /** Runs a client's first survey. Returns the nearest node, unless another node passes the check `confirm` much sooner. */
  private async surveyFirst(confirm: IsReady): Promise<number | undefined> {
    const nearest = await this.measure(this.order());
    if (nearest === undefined) return undefined;
    const nodes = [nearest, ...this.order().filter((node) => node !== nearest)];
    const margin = confirmTrips * (this.distanceOf(nearest) + this.margin);
    return (await survey(confirm, nodes, margin, surveyTime + margin))?.node;
  }

  /**
   * Returns a near node that is ready, or undefined. The current node wins against all that are equally near. The node `inUse` already
   * serves the client, so it needs no check by `confirm`.
   */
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
