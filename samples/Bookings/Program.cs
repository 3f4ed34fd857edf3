using RaftKv.AspNetCore;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Samples.Bookings;

// A service in which the members of each customer book rooms. README.md is the tour.
var builder = WebApplication.CreateSlimBuilder(args);
builder.Logging.AddSimpleConsole(o => o.SingleLine = true).AddFilter("Microsoft.AspNetCore", LogLevel.Warning);
builder.Services.ConfigureHttpJsonOptions(o => o.SerializerOptions.TypeInfoResolverChain.Add(BookingsJson.Default));
builder.Services.AddRaftKvProblemDetails().AddHttpContextAccessor().AddLogins();
// Otherwise malformed JSON is an exception, and so status 500, in the environment Development.
builder.Services.Configure<RouteHandlerOptions>(o => o.ThrowOnBadRequest = false);
builder.Configuration["RaftKv:DataDirectory"] ??= "raftkv-data";
builder.Services.AddRaftKv(builder.Configuration.GetSection("RaftKv"));

// RaftKv builds these indexes for each customer, and runs the rewrite once for each.
builder.Services.AddRaftKvRecords("member/", BookingsJson.Default.Member, set => set
    .Guard()
    .Index("email", new() { Unique = true, IgnoreCase = true }, member => member.Email)
    .Index("team", member => member.Teams, member => member.Role)
    .Rewrite(version: 1, member => member with { Name = member.Name.Trim() }));
builder.Services.AddRaftKvRecords("booking/", BookingsJson.Default.Booking, set => set
    .Guard()
    .Index("room", booking => booking.Room, booking => booking.End)
    .Index("member", booking => booking.Member, booking => booking.Start));
MemberSearch.AddTo(builder);
builder.Services.AddHealthChecks().AddRaftKv().AddRaftKvServices();

// The path names the customer, so each of its routes needs RequireOwner.
builder.Services.AddTenantResolver(services => (string?)services.GetRequiredService<IHttpContextAccessor>().HttpContext?.GetRouteValue("customer"));
builder.Services.AddScoped(services => new Office(services.GetRequiredService<CurrentTenant>().Tenant));
builder.Services.AddRaftKvWorkers(Office.ReminderQueue, BookingsJson.Default.Booking,
    (message, services, stop) => services.GetRequiredService<Office>().RemindAsync(message.Value, stop));

var app = builder.Build();
app.UseExceptionHandler();
app.UseLogins();
app.MapHealthChecks("/health/node", new() { Predicate = check => check.Name == "raftkv" });
app.MapHealthChecks("/health/services", new() { Predicate = check => check.Name == "raftkv-services" });

// The console, and the routes for the command raftkv, such as those of a rollback.
if (app.Configuration["OperatorKey"] is { Length: > 0 } operatorKey)
    app.MapRaftKv("/raftkv").AllowTokens(operatorKey);

app.MapPut("/{customer}", async (string customer, TenantDirectory tenants) =>
{
    try
    {
        await tenants.CreateAsync(customer, new TenantSettings { MaxBytes = 100_000_000, MaxKeys = 1_000_000, MaxElements = 1_000_000 });
    }
    catch (TenantExistsException)
    {
        // The caller has repeated its request.
    }

    return Results.NoContent();
}).ReserveCustomer();

var routes = app.MapGroup("/{customer}").RequireOwner();
routes.MapPut("/members/{id}", (string id, Member member, Office office) => office.PutMemberAsync(id, member));
routes.MapDelete("/members/{id}", (string id, Office office) => office.DeleteMemberAsync(id));
routes.MapGet("/members", (string? after, Office office) => office.ListMembersAsync(after));
routes.MapGet("/teams/{team}", (string team, string? after, Office office) => office.ListTeamAsync(team, after));
routes.MapGet("/teams/{team}/size", (string team, Office office) => office.CountTeamAsync(team));
routes.MapGet("/search", (string words, CurrentTenant customer, MemberSearch search) => search.Find(customer.Name, words));
routes.MapGet("/emails/{email}", (string email, Office office) => office.FindMemberAsync(email));
routes.MapGet("/members/{id}/bookings", (string id, string? after, Office office) => office.ListBookingsAsync(id, after));
routes.MapPut("/bookings/{id}", (string id, Booking booking, Office office) => office.BookAsync(id, booking));
routes.MapDelete("/bookings/{id}", (string id, Office office) => office.CancelAsync(id));
app.Run();
