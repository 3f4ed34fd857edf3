using System.Buffers.Text;
using System.Security.Claims;
using Microsoft.AspNetCore.Identity;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;

namespace RaftKv.Identity;

/// <summary>The users. This part has the members that read records.</summary>
/// <remarks>Invariant: no two users share a name, a login or a passkey, nor an address if that must be unique (<c>IdentityRaceTests</c>).</remarks>
internal sealed partial class UserStore<TUser, TRole>(Tenant tenant, IdentityErrorDescriber errors, IdentityOptions options)
    : IdentityRecords<TUser>(tenant, errors), IUserEmailStore<TUser>, IUserLoginStore<TUser>, IUserClaimStore<TUser>, IUserRoleStore<TUser>,
        IUserPasskeyStore<TUser>
    where TUser : RaftKvUser
    where TRole : RaftKvRole
{
    private const int MaxCodesBeyondQuota = 32;

    private readonly RoleStore<TRole> _roles = new(tenant, errors);

    public static void Declare(RecordSetBuilder<TUser> set) => set
        .Index(IndexNames.Name, new IndexOptions { Unique = true }, user => user.NormalizedUserName)
        .Index(IndexNames.Email, user => user.NormalizedEmail)
        .Index(IndexNames.Login, user => user.Logins.Select(login => login.Key))
        .Index(IndexNames.Claim, user => user.Claims.Select(claim => claim.Value))
        .Index(IndexNames.Membership, user => user.Memberships)
        .Index(IndexNames.Passkey, user => user.Passkeys.Select(passkey => passkey.Id));

    /// <exception cref="InvalidOperationException">Several users have the address.</exception>
    public async Task<TUser?> FindByEmailAsync(string normalizedEmail, CancellationToken cancellationToken) =>
        await Scan(IndexNames.Email, normalizedEmail, cancellationToken).Take(2).ToListAsync(cancellationToken) switch
        {
            [] => null,
            [var user] => user,
            _ => throw new InvalidOperationException("Several users have this e-mail address. The option RequireUniqueEmail prevents that."),
        };

    public async Task<TUser?> FindByLoginAsync(string loginProvider, string providerKey, CancellationToken cancellationToken) =>
        await Scan(IndexNames.Login, providerKey, cancellationToken)
            .FirstOrDefaultAsync(user => HasLogin(user, loginProvider, providerKey), cancellationToken);

    public async Task<TUser?> FindByPasskeyIdAsync(byte[] credentialId, CancellationToken cancellationToken) =>
        await Scan(IndexNames.Passkey, Base64Url.EncodeToString(credentialId), cancellationToken).FirstOrDefaultAsync(cancellationToken);

    public async Task<IList<TUser>> GetUsersForClaimAsync(Claim claim, CancellationToken cancellationToken) =>
        await Scan(IndexNames.Claim, claim.Value, cancellationToken)
            .Where(user => user.Claims.Any(own => own.Matches(claim))).ToListAsync(cancellationToken);

    public async Task<IList<TUser>> GetUsersInRoleAsync(string roleName, CancellationToken cancellationToken) =>
        await FindMembershipAsync(roleName, cancellationToken) is { } key
            ? await Scan(IndexNames.Membership, key, cancellationToken).ToListAsync(cancellationToken) : [];

    public Task<IList<string>> GetRolesAsync(TUser user, CancellationToken cancellationToken) =>
        _roles.GetNamesAsync(user.Memberships, cancellationToken);

    public async Task<bool> IsInRoleAsync(TUser user, string roleName, CancellationToken cancellationToken) =>
        await FindMembershipAsync(roleName, cancellationToken) is { } key && user.Memberships.Contains(key);

    /// <exception cref="InvalidOperationException">The role does not exist.</exception>
    public async Task AddToRoleAsync(TUser user, string roleName, CancellationToken cancellationToken) => user.Memberships =
    [
        .. user.Memberships,
        await FindMembershipAsync(roleName, cancellationToken) ?? throw new InvalidOperationException($"The role {roleName} does not exist."),
    ];

    public async Task RemoveFromRoleAsync(TUser user, string roleName, CancellationToken cancellationToken)
    {
        var key = await FindMembershipAsync(roleName, cancellationToken);
        user.Memberships = [.. user.Memberships.Where(own => own != key)];
    }

    protected override string IdOf(TUser item) => item.Id;

    protected override string? GetStamp(TUser item) => item.ConcurrencyStamp;

    protected override void SetStamp(TUser item, string? stamp) => item.ConcurrencyStamp = stamp;

    protected override IdentityError DescribeDuplicateName(TUser item) => Errors.DuplicateUserName(item.UserName!);

    protected override (string Name, string? Text)[] TextsOf(TUser item) =>
        [("UserName", item.UserName), ("Email", item.Email), ("PhoneNumber", item.PhoneNumber)];

    /// <summary>True if the record grows only by the short properties that protect its account, or by a change of its type.</summary>
    protected override bool MayExceedQuota(TUser item, TUser stored)
    {
        (stored.AccessFailedCount, stored.LockoutEnabled, stored.LockoutEnd) = (item.AccessFailedCount, item.LockoutEnabled, item.LockoutEnd);
        (stored.ConcurrencyStamp, stored.SecurityStamp, stored.PasswordHash) = (item.ConcurrencyStamp, item.SecurityStamp, item.PasswordHash);
        (stored.TwoFactorEnabled, stored.AuthenticatorKey) = (item.TwoFactorEnabled, item.AuthenticatorKey);
        if (item.RecoveryCodes.Count <= MaxCodesBeyondQuota)
            stored.RecoveryCodes = item.RecoveryCodes;
        return Records.LengthOf(item) <= Records.LengthOf(stored);
    }

    /// <summary>Repeats the manager's checks in the transaction, because another request can pass them at the same time.</summary>
    /// <remarks>Unique indexes do not fit: an option decides about addresses, and a login is unique only with its provider.</remarks>
    protected override async ValueTask<IdentityError?> PrepareAsync(TransactionRecords<TUser> records, TUser item, TUser? stored)
    {
        if (options.User.RequireUniqueEmail && item.NormalizedEmail is { } email && email != stored?.NormalizedEmail
            && await records.FindAsync(IndexNames.Email, email) is not null)
            return Errors.DuplicateEmail(item.Email!);
        foreach (var login in item.Logins.Where(login => stored is null || !HasLogin(stored, login.Provider, login.Key)))
        {
            var others = records.ScanAsync(IndexNames.Login, IndexRange.Of(login.Key));
            if (await others.AnyAsync(other => HasLogin(other.Value, login.Provider, login.Key)))
                return Errors.LoginAlreadyAssociated();
        }

        foreach (var id in item.Passkeys.Select(passkey => passkey.Id).Except(stored?.Passkeys.Select(passkey => passkey.Id) ?? []))
        {
            if (await records.FindAsync(IndexNames.Passkey, id) is not null)
                return new() { Code = "DuplicatePasskey", Description = "The passkey is already registered." };
        }

        return null;
    }

    private static bool HasLogin(TUser user, string provider, string key) => user.Logins.Any(login => login.Provider == provider && login.Key == key);

    private async Task<string?> FindMembershipAsync(string roleName, CancellationToken cancellationToken) =>
        (await _roles.FindByNameAsync(roleName, cancellationToken))?.MembershipKey;

    /// <summary>Null finds no user. As a range, it would select the users without a value.</summary>
    private IAsyncEnumerable<TUser> Scan(string index, string? value, CancellationToken cancellationToken) => value is null
        ? AsyncEnumerable.Empty<TUser>()
        : Records.ScanAsync(index, IndexRange.Of(value), cancellationToken: cancellationToken).Select(entry => entry.Value);
}
