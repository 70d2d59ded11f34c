export interface Result {
  id: string;
  /** 128 hexadecimal digits. */
  result: string;
  iterations: number;
  completedAt: string;
  name: string | null;
  /** Number of leased deliveries, including this one. Absent if this pull had no lease. */
  deliveries?: number;
}

export interface Job {
  id: string;
  state: "pending" | "running" | "completed" | "pulled" | "cancelled";
  iterations: number;
  iterationsDone: number;
  /** From 0 to 1. */
  progress: number;
  /** Estimated time to completion. */
  etaSeconds: number | null;
  /** Estimated time until the job starts; null unless it is waiting. Absent before version 0.7. */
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
  /** The problem type, a stable identifier such as "iterations-invalid". */
  readonly kind: string;
}

/** `enqueueMany` failed partway; `cause` is the underlying error. */
export class EnqueueError extends Error {
  /** One entry per job read so far: its ID, or null if the cluster has not acknowledged it. */
  readonly ids: (string | null)[];
  readonly cause: Error;
}

/** For data of any size, pass a file: URL, a FileHandle, a Blob, or a stream. */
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
  /** Returns the job IDs in input order. The first failure throws an EnqueueError. */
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
  /** Throws a DOMException named TimeoutError after `timeout` seconds. */
  wait(job: string, options?: { timeout?: number }): Promise<Job>;
  cancel(job: string): Promise<void>;
  status(): Promise<Status>;
}
