/** Estimates the CPU time of requests, by dividing the process's time equally among those that are running. */

/** Starts measuring a request. The returned function stops measuring and returns its CPU time in microseconds. */
export type CpuMeter = () => () => number;

function processMicroseconds(): number {
  const { user, system } = process.cpuUsage();
  return user + system;
}

export function createCpuMeter(read: () => number = processMicroseconds): CpuMeter {
  let running = 0;
  let lastReading = 0;
  /** The CPU time that one request would have been charged if it had run since the meter was created. */
  let share = 0;
  const update = (change: 1 | -1): number => {
    const reading = read();
    if (running > 0) share += (reading - lastReading) / running;
    lastReading = reading;
    running += change;
    return share;
  };
  return () => {
    const before = update(1);
    return () => update(-1) - before;
  };
}
