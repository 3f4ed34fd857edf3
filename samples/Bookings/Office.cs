using System.Net.Mail;
using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Indexes;

namespace RaftKv.Samples.Bookings;

/// <summary>The members and bookings of one customer. Callers choose the ids, so they can repeat each write after a failure.</summary>
internal sealed class Office(Tenant tenant)
{
    public const string ReminderQueue = "reminders";

    private const int PageSize = 50;

    private static readonly TimeSpan LongestBooking = TimeSpan.FromHours(8), ReminderLead = TimeSpan.FromMinutes(15);

    private readonly RecordSet<Member> _members = tenant.Records<Member>();
    private readonly RecordSet<Booking> _bookings = tenant.Records<Booking>();
    private readonly TenantQueue<Booking> _reminders = tenant.Queue(ReminderQueue, BookingsJson.Default.Booking);

    /// <exception cref="DuplicateValueException">Another member has the address.</exception>
    public async Task<IResult> PutMemberAsync(string id, Member member)
    {
        if (string.IsNullOrWhiteSpace(member.Name) || !MailAddress.TryCreate(member.Email, out var mail) || mail.Address != member.Email)
            return Invalid("A member needs a name and a valid email.");
        await _members.PutAsync(id, member with { Name = member.Name.Trim() });
        return Results.NoContent();
    }

    /// <summary>The count is part of the transaction, so no booking outlives its member.</summary>
    public async Task<IResult> DeleteMemberAsync(string id) => await tenant.TransactAsync(async tx =>
    {
        if (await _bookings.In(tx).CountAsync("member", IndexRange.Of(id)) is > 0 and var count)
            return Conflict($"The member still has bookings: {count}.");
        return await _members.In(tx).DeleteAsync(id) ? Results.NoContent() : Results.NotFound();
    });

    public async Task<IResult> FindMemberAsync(string email) =>
        await _members.FindAsync("email", email) is { } found ? Results.Ok(new Item<Member>(found.Key, found.Value)) : Results.NotFound();

    /// <summary>Lists the members by id, which needs no index.</summary>
    public async Task<Page<Member>> ListMembersAsync(string? after)
    {
        var page = await _members.GetPageAsync(KeyRange.All, new() { Limit = PageSize, Continuation = after });
        return new(page.Items.Select(item => new Item<Member>(item.Key, item.Value)), page.Continuation);
    }

    /// <summary>Lists the members of a team, without its guests.</summary>
    public async Task<Page<Member>> ListTeamAsync(string team, string? after)
    {
        var page = await _members.GetPageAsync("team", IndexRange.Of(team, Role.Regular), new() { Limit = PageSize, Continuation = after });
        return new(page.Items.Select(item => new Item<Member>(item.Key, item.Value)), page.Continuation);
    }

    /// <summary>Counts the members of a team, without its guests.</summary>
    public ValueTask<long> CountTeamAsync(string team) => _members.CountAsync("team", IndexRange.Of(team, Role.Regular));

    /// <summary>Lists the bookings of a member, the latest start first.</summary>
    public async Task<Page<Booking>> ListBookingsAsync(string member, string? after)
    {
        var page = await _bookings.GetPageAsync("member", IndexRange.Of(member), new() { Reverse = true, Limit = PageSize, Continuation = after });
        return new(page.Items.Select(item => new Item<Booking>(item.Key, item.Value)), page.Continuation);
    }

    public async Task<IResult> BookAsync(string id, Booking wanted)
    {
        if (string.IsNullOrWhiteSpace(wanted.Room) || wanted.End <= wanted.Start || wanted.End - wanted.Start > LongestBooking)
            return Invalid($"A booking needs a room, and an end at most {LongestBooking.TotalHours} hours after its start.");
        if (wanted.Start < DateTimeOffset.UnixEpoch || wanted.End.Year >= DateTimeOffset.MaxValue.Year)
            return Invalid("A booking must lie in the years 1970 to 9998.");
        return await tenant.TransactAsync(async tx =>
        {
            var bookings = _bookings.In(tx);
            if (await bookings.GetAsync(id) is { } stored)
                return stored.Value == wanted ? Results.NoContent() : Conflict("Another booking has this id.");
            if (wanted.Member is null || await _members.In(tx).GetAsync(wanted.Member) is null)
                return Invalid("The member does not exist.");

            // The room is free unless the first booking that ends after the wanted start begins before the wanted end.
            // The upper bound keeps bookings of other days from repeating this transaction.
            var next = await bookings.FindAsync("room", IndexRange.Of(wanted.Room).After(wanted.Start).Before(wanted.End + LongestBooking));
            if (next?.Value.Start < wanted.End)
                return Conflict($"The room is taken by the booking {next.Key}.");

            await bookings.PutAsync(id, wanted);
            await _reminders.In(tx).EnqueueAsync(wanted, new() { Id = id, DueAt = wanted.Start - ReminderLead });
            return Results.NoContent();
        });
    }

    public async Task<IResult> CancelAsync(string id) => await tenant.TransactAsync(async tx =>
    {
        if (!await _bookings.In(tx).DeleteAsync(id))
            return Results.NotFound();
        await _reminders.In(tx).CancelAsync(id);
        return Results.NoContent();
    });

    /// <summary>Prints a line in place of a mail. After a crash, a reminder can come twice.</summary>
    public async Task RemindAsync(Booking booking, CancellationToken stop)
    {
        if (await _members.GetAsync(booking.Member, cancellationToken: stop) is { } member)
            await Console.Error.WriteLineAsync($"Mail to {member.Value.Email}: the room {booking.Room} is yours at {booking.Start:u}", stop);
    }

    private static IResult Invalid(string reason) => Results.Problem(reason, statusCode: StatusCodes.Status400BadRequest);

    private static IResult Conflict(string reason) => Results.Problem(reason, statusCode: StatusCodes.Status409Conflict);
}
