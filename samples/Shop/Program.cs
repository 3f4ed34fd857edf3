using System.Threading.RateLimiting;
using Amazon.S3;
using Microsoft.AspNetCore.DataProtection;
using RaftKv.AspNetCore;
using RaftKv.Backup.S3;
using RaftKv.Caching;
using RaftKv.Hosting;
using RaftKv.Hosting.Jobs;
using RaftKv.Redis;
using RaftKv.Samples.Shop;

// A shop with three instances, any number of workers, and no other software. run.sh gives each its name and addresses; README.md is the tour.
var builder = WebApplication.CreateBuilder(args);
builder.Logging.AddSimpleConsole(o => o.SingleLine = true).AddFilter("Microsoft.AspNetCore", LogLevel.Warning);

var isWorker = builder.Configuration.GetSection("RaftKvClient").Exists();
if (isWorker)
{
    // A worker has no data and no vote, so any number of them can come and go. It runs the same services as an instance.
    builder.Services.AddRaftKvClient(builder.Configuration.GetSection("RaftKvClient"));
}
else
{
    // The node, which finds the others by the setting Join, and its port for Redis clients.
    builder.Services.AddRaftKv(builder.Configuration.GetSection("RaftKv"));
    builder.Services.AddRaftKvRedisPort(builder.Configuration["Redis"] ?? "127.0.0.1:6379");

    // With an object store, ArchiveDirectory and RestoreFrom can be s3://BUCKET/PREFIX.
    if (builder.Configuration.GetSection("S3") is var s3 && s3["Endpoint"] is { Length: > 0 } endpoint)
    {
        var config = new AmazonS3Config { ServiceURL = endpoint, AuthenticationRegion = s3["Region"], ForcePathStyle = true, MaxErrorRetry = 1 };
        builder.Services.AddRaftKv(o => o.BackupStores.Add(new S3BackupStore(new AmazonS3Client(s3["KeyId"], s3["Secret"], config))));
    }
}

// The default tenant needs no token at the Redis port. A tenant of its own can have quotas and partitions.
var tenant = builder.Configuration.GetValue<bool>("OwnTenant") ? "shop" : null;
if (tenant is null)
    builder.Services.AddKeyedSingleton("shop", (services, _) => services.GetRequiredService<Tenant>());
else
    builder.Services.AddTenant(tenant);

// The key settings:Shop:IsOpen is the setting Shop:IsOpen of all instances.
builder.Configuration.AddRaftKv("settings:", tenant);
builder.Services.AddSingleton<ShopSettings>();

// Each instance keeps prices in its memory, and drops one when any instance changes it.
builder.Services.AddRaftKvCache(o => o.Tenant = tenant);
builder.Services.AddHybridCache();
builder.Services.AddSingleton<Prices>();

// Each instance can read the customer cards that another one has issued.
builder.Services.AddDataProtection().SetApplicationName("shop").PersistKeysToRaftKv();
builder.Services.AddSingleton<Cards>();

// All instances book orders, one of them adds up the sales, and one writes the report of each minute.
var quickHandOver = new SingletonOptions { LockTime = TimeSpan.FromSeconds(3), Tenant = tenant };
builder.Services.AddSingleton<Books>();
builder.Services.AddHostedService<Cashier>();
builder.Services.AddRaftKvSingleton<Accountant>("accountant", quickHandOver);
builder.Services.AddRaftKvSchedule("report", "* * * * *", "UTC",
    (run, services, stop) => services.GetRequiredService<Books>().ReportAsync(run, stop), quickHandOver);

// A customer can order five times at once, and then once in two seconds, at all instances together.
builder.Services.AddRateLimiter(o =>
{
    o.RejectionStatusCode = StatusCodes.Status429TooManyRequests;
    o.AddPolicy("customer", http => RateLimitPartition.Get($"rate:orders:{http.GetRouteValue("customer")}",
        key => http.RequestServices.GetRequiredKeyedService<Tenant>("shop").RateLimiter(
            key, new() { TokenLimit = 5, TokensPerPeriod = 1, ReplenishmentPeriod = TimeSpan.FromSeconds(2) })));
});

builder.Services.AddHealthChecks().AddRaftKv().AddRaftKvBackups();
builder.Services.AddRaftKvProblemDetails();

var app = builder.Build();
app.UseExceptionHandler();
app.UseRateLimiter();
app.MapHealthChecks("/health", new() { Predicate = check => check.Name == "raftkv" });
app.MapHealthChecks("/health/backups", new() { Predicate = check => check.Name == "raftkv-backups" });

// The console, and the routes for the command raftkv. A service with a login adds RequireAuthorization for its operators.
if (!isWorker && app.Configuration["OperatorKey"] is { Length: > 0 } operatorKey)
    app.MapRaftKv("/raftkv").AllowTokens(operatorKey);

app.MapGet("/", (ShopSettings settings) => settings.Greeting);
app.MapPost("/cards", (string customer, Cards cards) => cards.Issue(customer));
app.MapGet("/cards/{card}", (string card, Cards cards) => cards.FindCustomer(card) is { } customer ? Results.Text(customer) : Results.NotFound());

app.MapPut("/prices/{product}", (string product, uint cents, Prices prices) => prices.SetAsync(product, cents));
app.MapGet("/prices/{product}", async (string product, Prices prices) =>
    await prices.FindCachedAsync(product) is { } cents ? Results.Ok(cents) : Results.NotFound());

// The client numbers its orders, so it can repeat one after any failure.
app.MapPut("/orders/{customer}/{number:long}", async (string customer, long number, string product, Books books, ShopSettings settings) =>
{
    if (product.Length == 0)
        return Results.BadRequest("which product?");
    if (!settings.IsOpen)
        return Results.Conflict("the shop is closed");
    return Results.Ok(await books.PlaceAsync(new Order($"{customer}/{number}", product)) ? "placed" : "placed before");
}).RequireRateLimiting("customer");

app.MapGet("/ledger", (Books books) => books.Ledger.ScanAsync().Select(entry => entry.Value));
app.MapGet("/sales", (Books books) => books.Sales.ScanAsync().ToDictionaryAsync());
app.MapGet("/reports", (Books books) => books.Reports.ScanAsync());
app.MapGet("/failed", (Books books) => books.Orders.DeadLetters.PeekAsync().Select(dead => new { dead.Value, dead.Error }));
app.MapPost("/failed/retry", (Books books) => books.Orders.RetryDeadLettersAsync());
app.Run();
