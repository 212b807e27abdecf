"""The rules of server reflection: the descriptor pools of Python and C++ must accept what the server reports."""

import subprocess
import sys
import tempfile
from pathlib import Path

import grpc
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import ProtoReflectionDescriptorDatabase

# The timeout for responses. It only ends runs that hang.
SECONDS = 150
SERVICES = [
    "com.geastalt.lock.grpc.LockService",
    "grpc.health.v1.Health",
    "lockmgr.v1.ClusterService",
    "lockmgr.v1.ElectionService",
    "lockmgr.v1.HistoryService",
    "lockmgr.v1.LeaseService",
    "lockmgr.v1.LockService",
    "lockmgr.v1.TicketService",
    "lowkey.v1.LockService",
]


class Version:
    """A channel for grpcio-reflection, which knows only v1alpha. The messages of v1 are the same."""

    def __init__(self, channel, version):
        self.channel = channel
        self.version = version

    def stream_stream(self, method, *args, **options):
        return self.channel.stream_stream(method.replace("v1alpha", self.version), *args, **options)


def reflection_rules(rule, lock, here, _):
    for version in ("v1", "v1alpha"):
        database = ProtoReflectionDescriptorDatabase(Version(here, version))
        listed = sorted(database.get_services())
        rule(f"python: reflection {version} lists all services", listed == SERVICES, listed)
        pool = descriptor_pool.DescriptorPool(database)
        try:
            services = [pool.FindServiceByName(name) for name in SERVICES]
        except (KeyError, TypeError) as error:
            rule(f"python: reflection {version} fills a descriptor pool", False, error)
            continue
        rule(f"python: reflection {version} fills a descriptor pool", True)
        checked = call(here, services[0].methods_by_name["CheckLock"], lock_id=lock)
        is_free = checked.status == 3 and not checked.is_locked
        rule(f"python: reflection {version} is enough for a call", is_free, checked)
        code, output = compile_files(reported(database, {service.file.name for service in services}))
        rule(f"python: protoc compiles what reflection {version} reports", code == 0, output)


def call(channel, method, **fields):
    """Calls a unary method with nothing but its descriptor."""
    request, response = (message_factory.GetMessageClass(kind) for kind in (method.input_type, method.output_type))
    stub = channel.unary_unary(
        f"/{method.containing_service.full_name}/{method.name}",
        request_serializer=request.SerializeToString,
        response_deserializer=response.FromString,
    )
    return stub(request(**fields), timeout=SECONDS)


def reported(database, names):
    """Returns the files with these names, each after the files that it imports."""
    files = {}

    def add(name):
        file = database.FindFileByName(name)
        for imported in file.dependency:
            add(imported)
        files.setdefault(name, file)

    for name in sorted(names):
        add(name)
    return files


def compile_files(files):
    """Runs protoc, which is written in C++, on descriptors."""
    descriptors = descriptor_pb2.FileDescriptorSet(file=files.values())
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "services.binpb")
        path.write_bytes(descriptors.SerializeToString())
        options = [f"--descriptor_set_in={path}", f"--python_out={folder}"]
        command = [sys.executable, "-m", "grpc_tools.protoc", *options, *files]
        ended = subprocess.run(command, capture_output=True, text=True, check=False)
    return ended.returncode, ended.stdout + ended.stderr
