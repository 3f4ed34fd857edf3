using System.Net.Sockets;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using RaftKv.Engine.Kernel;

namespace RaftKv.Engine.Sockets;

/// <summary>
/// Keeps liveness sockets open until the process ends, and closes them as early as possible then. When a process is killed, Linux
/// first frees its memory (exit_mm before exit_files in kernel/exit.c), which takes 20 to 40 ms per GiB, and then closes the
/// descriptors that its threads share. This class keeps the sockets in a thread with a descriptor table of its own, which is
/// closed before. Thread-safe.
/// </summary>
/// <remarks>
/// After the thread has left the shared descriptor table, it must run only code that has run before, because the JIT compiler may
/// need a descriptor. <see cref="WarmUp"/> runs all of it in advance. The thread also handles no signals: the runtime's signal
/// handler writes to a descriptor.
/// </remarks>
public static unsafe partial class SocketHolder
{
    private const int MaxSockets = 1024;
    // AF_UNIX, SOCK_SEQPACKET, SOCK_CLOEXEC, SOL_SOCKET, SCM_RIGHTS
    private const int LocalFamily = 1, Packets = 5, CloseOnExec = 0x80000, SocketLevel = 1, PassDescriptors = 1;
    private const int CloseReceived = 0x40000000, NoSignal = 0x4000; // MSG_CMSG_CLOEXEC, MSG_NOSIGNAL
    private const short Readable = 1; // POLLIN, also set when the remote end has closed the connection
    private const int Interrupted = 4;
    private const long CloseRangeCall = 436; // The same number on every architecture.
    private const int Unshare = 2; // CLOSE_RANGE_UNSHARE

    // Requests to the thread, and its answers.
    private const byte KeepThis = 0, LeaveOthers = 1, Done = 1, Refused = 0;

    // SIGHUP to SIGSYS, except for signals that a thread causes itself: SIGILL, SIGTRAP, SIGBUS, SIGFPE and SIGSEGV.
    private const ulong SignalsOfTheProcess = 0x7FFFFFFF & ~((1UL << 3) | (1UL << 4) | (1UL << 6) | (1UL << 7) | (1UL << 10));

    private static readonly Lock Gate = new();
    private static int _holder = -1;
    private static bool _isTried;

    /// <summary>
    /// Keeps a connected socket until the remote end closes the connection or the process ends. The caller closes its own descriptor.
    /// Returns false, without effect, if the system does not support this.
    /// </summary>
    public static bool TryKeep(Socket socket)
    {
        lock (Gate)
        {
            if (!_isTried)
            {
                _isTried = true;
                _holder = Start();
            }

            return _holder >= 0 && SendToHolder(_holder, (int)socket.Handle);
        }
    }

    private static int Start()
    {
        if (!Epoll.IsSupported)
            return -1;
        var ends = stackalloc int[2];
        if (socketpair(LocalFamily, Packets | CloseOnExec, 0, ends) != 0)
            return -1;
        var others = ends[1];
        new Thread(() => RunHolder(others)) { IsBackground = true, Name = "raftkv-keeper" }.Start();
        if (WarmUp(ends[0]) && SendToHolder(ends[0], -1))
            return ends[0];
        // Closing this end stops the thread.
        _ = close(ends[0]);
        return -1;
    }

    /// <summary>Runs every request once in advance.</summary>
    private static bool WarmUp(int holder)
    {
        var ends = stackalloc int[2];
        for (var i = 0; i < 2; i++)
        {
            if (socketpair(LocalFamily, Packets | CloseOnExec, 0, ends) != 0)
                return false;
            var isKept = SendToHolder(holder, ends[0]);
            _ = close(ends[0]);
            _ = close(ends[1]);
            if (!isKept)
                return false;
        }

        return true;
    }

    /// <summary>Sends a descriptor to the thread, or -1 to make it leave the shared descriptor table. Waits for the answer.</summary>
    private static bool SendToHolder(int holder, int descriptor)
    {
        var word = descriptor >= 0 ? KeepThis : LeaveOthers;
        var part = new Part { Bytes = &word, Length = 1 };
        var passed = new Passed { Length = Passed.Used, Level = SocketLevel, Type = PassDescriptors, Descriptor = descriptor };
        var message = new Message { Parts = &part, PartCount = 1 };
        if (descriptor >= 0)
        {
            message.Control = &passed;
            message.ControlLength = (nuint)sizeof(Passed);
        }

        nint sent, received;
        while ((sent = sendmsg(holder, &message, NoSignal)) < 0 && Marshal.GetLastPInvokeError() == Interrupted)
        {
        }

        if (sent != 1)
            return false;
        while ((received = recv(holder, &word, 1, 0)) < 0 && Marshal.GetLastPInvokeError() == Interrupted)
        {
        }

        return received == 1 && word == Done;
    }

    // Fully optimized on the first call, so that it is never compiled again.
    [MethodImpl(MethodImplOptions.AggressiveOptimization | MethodImplOptions.NoInlining)]
    private static void RunHolder(int queue)
    {
        var blocked = stackalloc ulong[16];
        new Span<ulong>(blocked, 16).Clear();
        *blocked = SignalsOfTheProcess;
        _ = sigprocmask(0, blocked, null);
        var sockets = stackalloc Polled[MaxSockets + 1];
        sockets[0] = new Polled { Descriptor = queue, Events = Readable, Happened = 0 };
        var count = 1;
        Part part;
        Passed passed;
        Message message;
        byte word;
        while (true)
        {
            if (poll(sockets, (nuint)count, -1) < 0)
                continue;
            // These connections carry no data, so any event means that the connection has ended.
            for (var i = count - 1; i > 0; i--)
            {
                if (sockets[i].Happened == 0)
                    continue;
                Close(sockets[i].Descriptor);
                sockets[i] = sockets[--count];
            }

            if (sockets[0].Happened == 0)
                continue;
            part = new Part { Bytes = &word, Length = 1 };
            passed = new Passed { Descriptor = -1 };
            message = new Message { Parts = &part, PartCount = 1, Control = &passed, ControlLength = (nuint)sizeof(Passed) };
            if (recvmsg(queue, &message, CloseReceived) != 1)
                return;
            if (word == LeaveOthers)
            {
                word = Done;
                for (var i = 0; i < 2; i++)
                {
                    if (KernelCall.Invoke(CloseRangeCall, i == 0 ? queue + 1 : 0, i == 0 ? int.MaxValue : queue - 1, i == 0 ? Unshare : 0, 0, 0) == 0)
                        continue;
                    // Without the first call, the second one would close the descriptors of the whole process.
                    word = Refused;
                    break;
                }
            }
            else if (passed.Descriptor < 0 || count > MaxSockets)
            {
                // The kernel passes no descriptor if the thread has reached its limit.
                word = Refused;
                if (passed.Descriptor >= 0)
                    Close(passed.Descriptor);
            }
            else
            {
                sockets[count++] = new Polled { Descriptor = passed.Descriptor, Events = Readable };
                word = Done;
            }

            if (send(queue, &word, 1, NoSignal) != 1)
                return;
        }
    }

    // A separate method, so that the same compiled code serves every caller.
    [MethodImpl(MethodImplOptions.AggressiveOptimization | MethodImplOptions.NoInlining)]
    private static void Close(int descriptor) => _ = close(descriptor);

#pragma warning disable IDE1006, SYSLIB1054 // Names of the C library.
    [LibraryImport("libc")]
    private static partial int socketpair(int family, int type, int protocol, int* ends);

    [LibraryImport("libc", SetLastError = true)]
    private static partial nint sendmsg(int socket, Message* message, int flags);

    [LibraryImport("libc", SetLastError = true)]
    private static partial nint recv(int socket, byte* bytes, nuint length, int flags);

    [LibraryImport("libc")]
    private static partial nint recvmsg(int socket, Message* message, int flags);

    [LibraryImport("libc")]
    private static partial nint send(int socket, byte* bytes, nuint length, int flags);

    [LibraryImport("libc")]
    private static partial int poll(Polled* sockets, nuint count, int milliseconds);

    [LibraryImport("libc")]
    private static partial int close(int descriptor);

    [LibraryImport("libc")]
    private static partial int sigprocmask(int how, ulong* signals, ulong* before);
#pragma warning restore IDE1006, SYSLIB1054

    /// <summary>struct pollfd.</summary>
    private struct Polled
    {
        public int Descriptor;
        public short Events, Happened;
    }

    /// <summary>struct iovec.</summary>
    private struct Part
    {
        public byte* Bytes;
        public nuint Length;
    }

    /// <summary>struct msghdr.</summary>
    private struct Message
    {
        public void* Name;
        public nuint NameLength;
        public Part* Parts;
        public nuint PartCount;
        public void* Control;
        public nuint ControlLength;
        public int Flags;
    }

    /// <summary>struct cmsghdr with one descriptor.</summary>
    private struct Passed
    {
        public const int Used = 20;

        public nuint Length;
        public int Level, Type, Descriptor, Padding;
    }
}
