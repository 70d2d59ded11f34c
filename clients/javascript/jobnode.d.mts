export interface Result {
  id: string;
  /** 128 hexadecimal digits. */
  result: string;
  iterations: number;
  completedAt: string;
  name: string | null;
  /** How often it was pulled with a lease, this time included. Missing if this pull had none. */
  deliveries?: number;
}

export interface Job {
  id: string;
  state: "pending" | "running" | "completed" | "pulled" | "cancelled";
  iterations: number;
  iterationsDone: number;
  /** From 0 to 1. */
  progress: number;
  /** Until it is finished. */
  etaSeconds: number | null;
  /** Until a node computes it; null unless it is waiting. Missing before version 0.7. */
  startsInSeconds?: number | null;
  priority: number;
  enqueuedAt: string;
  completedAt: string | null;
  result: string | null;
  name: string | null;
  batch: string | null;
}

export interface Status {
  verdict: { health: "well" | "concern" | "down"; headline: string; detail: string; findings: string[] };
  [field: string]: unknown;
}

export class Refused extends Error {
  readonly status: number;
  /** A stable name, such as "iterations-invalid". */
  readonly kind: string;
}

/** `enqueueMany` stopped before its end, because of `cause`. */
export class EnqueueError extends Error {
  /** An entry for each job up to there: its id, or null if the cluster has not acknowledged it. */
  readonly ids: (string | null)[];
  readonly cause: Error;
}

/** Of any size: a file: URL, what fs.promises.open or fs.createReadStream returns, a Blob, or any other stream. */
export type Data =
  | string | ArrayBufferLike | ArrayBufferView | URLSearchParams | Blob | FormData | URL | ReadableStream
  | { createReadStream(): unknown } | AsyncIterable<string | Uint8Array> | Iterator<string | Uint8Array>;

export class Cluster {
  constructor(nodes?: string | string[], options?: { token?: string; patience?: number });
  enqueue(
    data: Data,
    iterations: number | string,
    options?: { name?: string | null; batch?: string | null; priority?: number; key?: string },
  ): Promise<string>;
  /** Returns the ids in the order of the jobs. The first failure throws an EnqueueError. */
  enqueueMany(
    jobs: Iterable<Data | readonly [name: string, data: Data]> | AsyncIterable<Data | readonly [name: string, data: Data]>,
    iterations: number | string,
    options?: { batch?: string | null; priority?: number; key?: string },
  ): Promise<string[]>;
  /** `lease` and `wait` are in seconds. */
  pull(top?: number, options?: { batch?: string; lease?: number; wait?: number; key?: string }): Promise<Result[]>;
  ack(ids: string | string[]): Promise<string[]>;
  results(count: number, options?: { batch?: string; lease?: number }): AsyncGenerator<Result>;
  read(job: string): Promise<Job>;
  /** `timeout` is in seconds. After it, throws a DOMException named TimeoutError. */
  wait(job: string, options?: { timeout?: number }): Promise<Job>;
  cancel(job: string): Promise<void>;
  status(): Promise<Status>;
}
