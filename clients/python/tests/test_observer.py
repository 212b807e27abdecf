"""Where the observer runs, and the one for OpenTelemetry. Needs the node of `test_client`."""

import asyncio
from threading import Event
from typing import Any
from unittest.mock import patch

from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import HistogramDataPoint, InMemoryMetricReader
from test_client import ENDPOINTS, LONG_TTL, PATIENCE, Case, until

import lockmgr
from lockmgr.metrics import opentelemetry_observer


class Observer(Case):
    def observed_by(self, observer: lockmgr.Observer, close_timeout: float = PATIENCE) -> lockmgr.Client:
        return self.enterContext(
            lockmgr.create_client(
                ENDPOINTS, ttl=LONG_TTL, request_timeout=PATIENCE, close_timeout=close_timeout, observer=observer
            )
        )

    def test_the_sdk_of_opentelemetry_gets_two_histograms_without_the_names_of_locks(self) -> None:
        def group_of(name: str) -> str:
            return "order" if name.startswith("order/") else "other"

        for group, label in ((None, "all"), (group_of, "order")):
            reader = InMemoryMetricReader()
            provider = MeterProvider([reader], shutdown_on_exit=False)
            with self.observed_by(opentelemetry_observer(provider.get_meter("test"), group)) as client:
                with client.lock([f"order/{self.name}", self.name]) as lock:
                    self.assertIsNone(client.try_acquire(lock.name))
                    lock.wait_lost(0.05)
            points = {}
            collected = reader.get_metrics_data()
            assert collected
            for metric in collected.resource_metrics[0].scope_metrics[0].metrics:
                for point in metric.data.data_points:
                    assert isinstance(point, HistogramDataPoint) and point.attributes
                    bounds = point.explicit_bounds
                    self.assertEqual((metric.unit, point.count, bounds[0], bounds[-1]), ("s", 1, 0.001, 3600))
                    points[metric.name, *sorted(point.attributes.items())] = point.sum
            hold = "lockmgr.client.hold.duration", ("ending", "released"), ("group", label)
            waits = [("lockmgr.client.wait.duration", ("group", label), ("outcome", it)) for it in ("granted", "busy")]
            self.assertCountEqual(points, [hold, *waits])
            self.assertTrue(0.05 <= points[hold] < PATIENCE)

    def test_each_histogram_gets_the_duration_of_its_own_event_in_seconds(self) -> None:
        reader = InMemoryMetricReader()
        observe = opentelemetry_observer(MeterProvider([reader], shutdown_on_exit=False).get_meter("test"))
        observe(lockmgr.RequestEnded(("a",), "exclusive", 0.25, "granted"))
        observe(lockmgr.HoldEnded(("a",), "exclusive", 2, "released"))
        collected = reader.get_metrics_data()
        assert collected
        recorded = []
        for metric in collected.resource_metrics[0].scope_metrics[0].metrics:
            for point in metric.data.data_points:
                assert isinstance(point, HistogramDataPoint)
                recorded.append((metric.name, point.sum, metric.unit))
        expected = [("lockmgr.client.wait.duration", 0.25, "s"), ("lockmgr.client.hold.duration", 2, "s")]
        self.assertCountEqual(recorded, expected)

    def test_an_observer_that_hangs_delays_no_call_and_no_loss_and_closing_gives_it_up(self) -> None:
        gate = Event()
        self.addCleanup(gate.set)
        client = self.observed_by(lambda _: gate.wait(), close_timeout=0)

        async def main() -> None:
            async with asyncio.timeout(PATIENCE), client.lock_async(self.name):
                self.http(":forceRelease", b'{"reason": "test"}')
                await asyncio.Future()

        with self.raises("LOST"):
            asyncio.run(main())
        with self.assertLogs("lockmgr") as logs:
            client.close()
        self.assertIn("has not taken its last events within 1s", logs.output[-1])

    def test_a_full_queue_drops_events_with_one_warning(self) -> None:
        def observe(event: lockmgr.Observation) -> None:
            events.append(event)
            gate.wait()

        events: list[lockmgr.Observation] = []
        gate = Event()
        client = self.observed_by(observe)
        with patch("lockmgr._observer._EVENTS_MAX", 2), self.assertLogs("lockmgr", "WARNING") as logs:
            lock = client.acquire(self.name)
            until(lambda: events)
            for _ in range(5):
                client.try_acquire(self.name)
            lock.release()
            gate.set()
            client.close()
        self.assertEqual((len(events), len(logs.output)), (3, 1))
        self.assertIn("misses events", logs.output[0])

    def test_an_observer_can_close_its_client(self) -> None:
        def observe(event: lockmgr.Observation) -> None:
            if event.kind == "hold":
                client.close()
                closed.set()

        closed = Event()
        client = self.observed_by(observe, close_timeout=LONG_TTL)
        client.acquire(self.name).release()
        self.assertTrue(closed.wait(PATIENCE))

    def test_an_observer_that_is_async_or_no_function_is_not_accepted_silently(self) -> None:
        async def observe(event: lockmgr.Observation) -> None: ...

        cases: list[tuple[Any, str]] = [(observe, "async def"), ("metrics", "must be a function, not str")]
        for observer, text in cases:
            with self.raises("INVALID", text):
                lockmgr.create_async_client(ENDPOINTS, observer=observer)
        with self.assertLogs("lockmgr", "WARNING") as logs, self.observed_by(lambda event: observe(event)) as client:
            client.acquire(self.name).release()
        self.assertRegex("".join(logs.output), "^[^\n]*async def[^\n]*once per client.$")

    def test_a_fork_reports_only_its_own_events_and_the_last_ones_precede_the_exit_handlers(self) -> None:
        self.run_program(f"""
            import atexit, lockmgr, os, time, warnings
            warnings.simplefilter("ignore")
            def observe(event):
                time.sleep(0.1)
                ends.append(event.ending if event.kind == "hold" else event.outcome)

            ends = []
            client = lockmgr.create_client({ENDPOINTS!r}, request_timeout={PATIENCE}, ttl={LONG_TTL}, observer=observe)
            atexit.register(lambda: print(*ends))
            with client.lock({self.name!r}) as lock:
                if os.fork() == 0:
                    ends.clear()
                    assert lock.lost and not client.try_acquire(lock.name)
                    client.close()
                    print(*ends)
                    os._exit(0)
                os.wait()
        """)
        self.assertEqual(self.program.communicate(timeout=PATIENCE)[0], "busy\ngranted released\n")
